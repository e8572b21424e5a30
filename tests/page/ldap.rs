//! Logins at a real OpenLDAP with 10,000 accounts, which answers with at most 1,000 entries at a time.

use super::Site;
use crate::support::until;
use regrow_testing::needs;
use serde_json::Value;
use std::fmt::Write;

const ACCOUNTS: usize = 10_000;

/// It takes an empty password for an anonymous bind, as Active Directory does, and refuses everything without TLS.
const CONFIG: &str = "include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
pidfile slapd.pid
loglevel 0
allow bind_anon_dn
security tls=1
TLSCertificateFile data/keys/node.pem
TLSCertificateKeyFile data/keys/node.key
sizelimit size.soft=1000 size.hard=1000 size.pr=1000 size.prtotal=unlimited
database mdb
directory ldap
maxsize 200000000
suffix o=shop
rootdn cn=root,o=shop
rootpw root
index objectClass,uid,member,uniqueMember,memberUid eq
";

/// Account N is in `team-(N % 100)`. Teams 0 to 39 are in `staff`, and 0 to 4 in `oncall`, which is in `ops` and `ops` in it.
/// Account 99 is in 1,200 more groups, the last of which is in `admins`. Account 98 is in a POSIX group.
fn entries() -> String {
    let mut text = "dn: o=shop\nobjectClass: organization\no: shop\n\n".to_owned();
    let account = |n: usize| format!(r"cn=User\, {n} (ext),o=shop");
    for n in 0..ACCOUNTS {
        let dn = account(n);
        let _ = writeln!(
            text,
            "dn: {dn}\nobjectClass: person\nobjectClass: uidObject\nsn: u\nuid: u{n}\nuserPassword: s3cret-{n}\n"
        );
    }
    let mut group = |name: &str, members: Vec<String>| {
        let _ =
            writeln!(text, "dn: cn={name},o=shop\nobjectClass: groupOfNames\nmember: {}\n", members.join("\nmember: "));
    };
    let teams = |count: usize| (0..count).map(|n| format!("cn=team-{n},o=shop"));
    (0..100).for_each(|team| group(&format!("team-{team}"), (team..ACCOUNTS).step_by(100).map(account).collect()));
    (0..1_200).for_each(|n| group(&format!("list-{n}"), vec![account(99)]));
    group("Staff", teams(40).collect());
    group("oncall", teams(5).chain(["cn=ops,o=shop".to_owned()]).collect());
    group("ops", vec!["cn=oncall,o=shop".to_owned()]);
    group("admins", vec!["cn=list-1199,o=shop".to_owned()]);
    text + "dn: cn=wheel\\, EU,o=shop\nobjectClass: posixGroup\ngidNumber: 10\nmemberUid: u98\n"
}

fn role(account: usize) -> Option<&'static str> {
    match (account, account % 100) {
        (98 | 99, _) => Some("admin"),
        (_, 0..5) => Some("operator"),
        (_, 5..40) => Some("reader"),
        _ => None,
    }
}

/// Everybody has the right role and loses it with the group, only the right password counts, and the agent can be used
/// without the directory.
#[test]
fn roles_follow_the_directory() {
    needs!("curl", "etcdctl", "ldapmodify", "openssl", "slapd");
    let mut site = Site::start(&[]);
    let [plain, secure] = ["ldap", "ldaps"].map(|scheme| format!("{scheme}://127.0.0.1:{}", site.cluster.ports.one()));
    let closed = site.cluster.ports.one();
    site.cluster.write("slapd.conf", CONFIG);
    site.cluster.write("all.ldif", &entries());
    site.cluster.write("password", "s3cret-50\n");
    site.sh(&format!("mkdir ldap; slapadd -q -f slapd.conf -l all.ldif; slapd -d 0 -f slapd.conf -h '{plain} {secure}' >slapd.log 2>&1 &"));
    site.apply(&format!(
        r"cluster: shop
access:
  recheck: 1s
  ldap:
    url: ldap://127.0.0.1:{closed}
    fallback_urls: ['{plain}']
    ca: data/keys/ca.pem
    bind: {{dn: 'cn=User\, 50 (ext),o=shop', password: {{file: password}}}}
    base: o=shop
    groups: {{staff: reader, ops: operator, 'cn=admins, o=shop': admin, 'cn = wheel\, eu, o=shop': admin}}
"
    ));
    let who = site.cluster.until_shown(&["access", "who", "u1"], "u1: operator, as a member of ops");
    assert!(who.contains("through oncall"), "{who}");
    site.cluster.edit("regrow.yaml", &plain, &secure);
    site.cluster.ok(&["apply"]);
    let everybody: Vec<Value> =
        serde_json::from_str(&site.cluster.ok(&["access", "ls", "--all", "--json"])).expect("JSON");
    assert_eq!(everybody.len(), ACCOUNTS);
    for person in everybody {
        let account = person["name"].as_str().and_then(|name| name[1..].parse().ok()).expect("a number");
        assert_eq!(person["role"].as_str(), role(account), "{person}");
    }

    for form in [
        "name=u1&password=",
        "name=u1&password=%00",
        "name=u1&password=s3cret-2",
        "name=u9901*&password=s3cret-9901",
        "name=&password=",
    ] {
        site.curl("/ui/login", &["-d", form]).is(401, "the name or the password is wrong");
    }
    let without_role = || site.curl("/ui/login", &["-d", "name=u60&password=s3cret-60"]);
    without_role().is(401, "no group of u60 has a role");
    assert!((0..30).any(|_| without_role().status == 429), "guessing is limited");
    let respelled = || site.curl("/ui/login", &["-d", "name=Ｕ60&password=s3cret-60"]);
    assert!((0..4).any(|_| respelled().status == 429), "also with wide letters");

    let with_domain = |n| site.curl("/ui/login", &["-d", &format!(r"name=D{n}\u60&password=s3cret-60")]);
    assert!((0..4).any(|n| with_domain(n).status == 429), "and with a domain");

    let cookie = site.log_in("name=U1+&password=s3cret-1");
    site.curl("/ui/change?do=pause", &["-b", &cookie]).is(200, "person/u1");
    let remote = r#""$REGROW" --agent $URL --tls-ca data/keys/ca.pem"#;
    assert!(
        site.sh(&format!("echo s3cret-99 | {remote} login --user u99; stat -c %a state/regrow/logins/*"))
            .ends_with("\n600\n")
    );
    // An administrator who gets the same name neither lends the role, nor keeps it from ending.
    let namesake = "dn: cn=new,o=shop\nobjectClass: person\nobjectClass: uidObject\nsn: u\nuid: u1\n\n\
                    dn: cn=admins,o=shop\nchangetype: modify\nadd: member\nmember: cn=new,o=shop\n";
    let modify = format!("LDAPTLS_REQCERT=never ldapmodify -a -H {secure} -D cn=root,o=shop -w root -f change.ldif");
    site.cluster.write("change.ldif", namesake);
    site.sh(&modify);
    for (group, member, status) in [("oncall", "team-1", 403), ("team-1", r"User\, 1 (ext)", 401)] {
        site.cluster.write(
            "change.ldif",
            &format!("dn: cn={group},o=shop\nchangetype: modify\ndelete: member\nmember: cn={member},o=shop\n"),
        );
        site.sh(&modify);
        until("the role is gone", || {
            (site.curl("/ui/change?do=pause", &["-b", &cookie]).status == status).then_some(())
        });
    }

    // A primary group gives a role, until the account expires.
    let change = |lines: &str| {
        site.cluster.write("change.ldif", &format!("dn: cn=User\\, 70 (ext),o=shop\nchangetype: modify\n{lines}\n"));
        site.sh(&modify);
    };
    change("add: objectClass\nobjectClass: extensibleObject\n-\nadd: gidNumber\ngidNumber: 10");
    let cookie = site.log_in(r"name=SHOP\u70&password=s3cret-70");
    site.curl("/ui/change?do=pause", &["-b", &cookie]).is(200, "person/u70");
    change("add: shadowExpire\nshadowExpire: 1");
    until("the session ends", || (site.curl("/ui/change?do=pause", &["-b", &cookie]).status == 401).then_some(()));

    site.cluster.edit("regrow.yaml", "    ca: data/keys/ca.pem\n", "");
    site.cluster.ok(&["apply"]);
    assert!(site.cluster.fails(5, &["access", "who", "u2"]).contains("certificate"));
    site.sh("kill -9 $(cat slapd.pid)");
    site.curl("/ui/login", &["-d", "name=u2&password=s3cret-2"]).is(503, "the directory cannot check");
    until("a check has failed", || site.cluster.log().contains("cannot check the roles").then_some(()));
    site.sh(&format!("{remote} token ls; \"$REGROW\" pause why"));
    site.assert_no_file_has("s3cret");
}
