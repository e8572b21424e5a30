//! The whole table: every identity and everything that a request can ask for.

use super::*;
use regrow_model::access::Role;

fn token(role: Role, prefixes: &[&str], kinds: &[Kind]) -> Identity {
    let prefixes = prefixes.iter().map(|prefix| (*prefix).to_owned()).collect();
    Identity::Token {
        id: "t".into(),
        grant: Grant {
            role,
            prefixes,
            kinds: kinds.iter().copied().map(Into::into).collect(),
            secrets: Default::default(),
            shells: Vec::new(),
            deploys: Default::default(),
        },
    }
}

fn client(role: Option<Role>) -> Identity {
    Identity::Client { name: "c".into(), role }
}

fn local(may: LocalUsers) -> Identity {
    Identity::LocalUser { uid: Some(33), may }
}

/// A letter for each request: `+` allowed, `~` without credentials, `o` without Regrow's own records, `-` denied, `?`
/// the caller has no credentials.
fn row(identity: &Identity, all: &[Asked<'_>]) -> String {
    let letter = |asked: &Asked<'_>| match decide(identity, asked) {
        Ok(Visibility::Whole) => '+',
        Ok(Visibility::WithoutCredentials) => '~',
        Ok(Visibility::WithoutRecords) => 'o',
        Err(Refusal::Denied(_)) => '-',
        Err(Refusal::Unauthenticated(_)) => '?',
    };
    all.iter().map(letter).collect()
}

/// Keys: who reads and who writes which.
#[test]
fn keys() {
    use Access::{Read, Write};
    let one = |key: &'static str| Span::key(key.as_bytes());
    let all = Span::new(b"\0", b"\0");
    let spans = [
        one("app/a"),
        Span::new(b"app/", b"app0"),
        one("web/a"),
        all,
        one("/regrow/desired/group/web"),
        Span::new(b"/regrow/", b"/regrow0"),
        one("/regrow/access/token/x"),
        Span::new(b"/regrow/access/", b"/regrow/access0"),
        one("/regrow/staged/a/1/access/token/x"),
        one("/regrow/decided"),
    ];
    let reads: Vec<Asked<'_>> = spans.iter().map(|span| Asked::Keys(Read, *span)).collect();
    let writes: Vec<Asked<'_>> = spans.iter().map(|span| Asked::Keys(Write, *span)).collect();
    let everything = ("++++++++++", "++++++++++");
    for (identity, (read, write)) in [
        (Identity::Anonymous, ("??????????", "??????????")),
        (Identity::Open, everything),
        (Identity::Owner, everything),
        (Identity::Node { name: "n".into() }, everything),
        (Identity::RpcKey, ("----------", "----------")),
        (local(LocalUsers::Nothing), ("----------", "----------")),
        (local(LocalUsers::default()), ("----------", "----------")),
        (local(LocalUsers::Keys), ("+++o------", "+++-------")),
        (local(LocalUsers::As(Role::Operator)), ("+++~+~--++", "+++-------")),
        (local(LocalUsers::As(Role::Admin)), everything),
        (client(None), ("----------", "----------")),
        (client(Some(Role::Reader)), ("+++~+~--++", "----------")),
        (client(Some(Role::Operator)), ("+++~+~--++", "+++-------")),
        (client(Some(Role::Admin)), everything),
        (token(Role::Reader, &[], &[]), ("+++~+~--++", "----------")),
        (token(Role::Operator, &[], &[]), ("+++~+~--++", "+++-------")),
        (token(Role::Admin, &[], &[]), everything),
        (token(Role::Reader, &["app/"], &[]), ("++--------", "----------")),
        (token(Role::Operator, &["app/"], &[]), ("++--------", "++--------")),
        (token(Role::Operator, &["other/", "app/"], &[]), ("++--------", "++--------")),
        (token(Role::Operator, &["/regrow/"], &[]), ("----+~--++", "----------")),
        (token(Role::Operator, &[""], &[]), ("+++~+~--++", "+++-------")),
        (token(Role::Admin, &["/regrow/"], &[]), ("----+~--++", "----+-----")),
        (token(Role::Admin, &["/regrow/access/"], &[]), ("----------", "----------")),
        (token(Role::Admin, &["app/"], &[]), ("++--------", "++--------")),
        (token(Role::Admin, &[], &[Kind::Group]), ("----------", "----------")),
    ] {
        assert_eq!(row(&identity, &reads), read, "reads of {identity}");
        assert_eq!(row(&identity, &writes), write, "writes of {identity}");
    }
}

/// Everything except keys.
#[test]
fn the_rest() {
    use Access::{Read, Write};
    let all = [
        Asked::Health,
        Asked::Signed,
        Asked::Leases(Read),
        Asked::Leases(Write),
        Asked::Store,
        Asked::Maintenance("compact the store"),
        Asked::Objects(Read, Kind::Group),
        Asked::Objects(Write, Kind::Group),
        Asked::Objects(Write, Kind::Instance),
        Asked::Objects(Read, Kind::Cluster),
        Asked::Objects(Write, Kind::Cluster),
        Asked::Objects(Read, Kind::Node),
        Asked::Objects(Write, Kind::Node),
        Asked::Members("change the keys of gossip"),
        Asked::Credentials(Read),
        Asked::Credentials(Write),
    ];
    let everything = "++++++++++++++++";
    for (identity, expect) in [
        (Identity::Anonymous, "++??????????????"),
        (Identity::Open, everything),
        (Identity::Owner, everything),
        (Identity::Node { name: "n".into() }, everything),
        (Identity::RpcKey, "++---------+++--"),
        (local(LocalUsers::Nothing), "++--------------"),
        (local(LocalUsers::default()), "++--+-----------"),
        (local(LocalUsers::Keys), "+++++-----------"),
        (local(LocalUsers::As(Role::Reader)), "+++-+-+--+-+----"),
        (client(None), "++--------------"),
        (client(Some(Role::Reader)), "+++-+-+--+-+----"),
        (client(Some(Role::Operator)), "+++++-+++++++---"),
        (client(Some(Role::Admin)), everything),
        (token(Role::Reader, &[], &[]), "+++-+-+--+-+----"),
        (token(Role::Operator, &[], &[]), "+++++-+++++++---"),
        (token(Role::Admin, &[], &[]), everything),
        (token(Role::Operator, &["app/"], &[]), "+++++-----------"),
        (token(Role::Admin, &["app/"], &[]), "+++++-----------"),
        (token(Role::Reader, &[], &[Kind::Group]), "++--+-+---------"),
        (token(Role::Operator, &[], &[Kind::Group]), "++--+-+++-------"),
        (token(Role::Operator, &[], &[Kind::Instance]), "++--+---+-------"),
        (token(Role::Operator, &["app/"], &[Kind::Group]), "+++++-+++-------"),
        (token(Role::Operator, &[], &[Kind::Node]), "++--+------++---"),
        (token(Role::Admin, &[], &[Kind::Node]), "++--+------+++--"),
        (token(Role::Admin, &[], &[Kind::Cluster]), "++--+----++-----"),
    ] {
        assert_eq!(row(&identity, &all), expect, "{identity}");
    }
}

/// Overviews are for callers who may read the objects, and for other users of the machine.
#[test]
fn overviews() {
    let (cluster, node) = (Asked::Overview(Kind::Cluster), Asked::Overview(Kind::Node));
    for (identity, expect) in [
        (Identity::Anonymous, "??"),
        (Identity::RpcKey, "-+"),
        (local(LocalUsers::Nothing), "--"),
        (local(LocalUsers::Keys), "++"),
        (token(Role::Reader, &[], &[]), "++"),
        (token(Role::Admin, &[], &[Kind::Node]), "-+"),
        (token(Role::Admin, &["app/"], &[]), "--"),
    ] {
        assert_eq!(row(&identity, &[cluster, node]), expect, "{identity}");
    }
}

#[test]
fn without_keys_a_database_reaches_only_its_own() {
    let uid = regrow_model::sandbox::user_id(&"shop-db".parse().expect("a name"), None);
    let database = Identity::LocalUser { uid: Some(uid), may: LocalUsers::Status };
    for (start, end, is_allowed) in [
        ("/databases/shop-db/patroni/leader", "", true),
        ("/databases/shop-db/", "/databases/shop-db0", true),
        ("/databases/shop-db/", "\0", false),
        ("/databases/blog-db/patroni/leader", "", false),
        ("/app/password", "", false),
    ] {
        let asked = Asked::Keys(Access::Write, Span::new(start.as_bytes(), end.as_bytes()));
        assert_eq!(decide(&database, &asked).is_ok(), is_allowed, "{start} {end}");
        assert!(decide(&local(LocalUsers::Status), &asked).is_err(), "{start} {end}");
    }
}

/// Users of the machine are advised the least setting that allows the request.
#[test]
fn refusals_name_the_least_setting() {
    for (may, asked, least) in [
        (LocalUsers::Nothing, Asked::Overview(Kind::Cluster), "status"),
        (LocalUsers::Status, Asked::Keys(Access::Write, Span::key(b"app/a")), "keys"),
        (LocalUsers::Keys, Asked::Objects(Access::Read, Kind::Group), "reader"),
        (LocalUsers::Keys, Asked::Objects(Access::Write, Kind::Job), "operator"),
        (LocalUsers::As(Role::Reader), Asked::Objects(Access::Write, Kind::Job), "operator"),
        (LocalUsers::Keys, Asked::Credentials(Access::Read), "admin"),
        (LocalUsers::As(Role::Operator), Asked::Members("leave the cluster"), "admin"),
        (LocalUsers::Keys, Asked::Keys(Access::Write, Span::key(b"/regrow/decided")), "admin"),
    ] {
        let said = decide(&local(may), &asked).expect_err("refused").to_string();
        assert!(said.contains(&format!("`--local-users {least}`")), "{said}");
        assert!(decide(&local(least.parse().expect("a setting")), &asked).is_ok(), "{said}");
    }
}

/// A refusal names the caller, the request, and what would be needed.
#[test]
fn refusals_say_what_it_takes() {
    let says = |identity: Identity, asked: Asked<'_>| decide(&identity, &asked).expect_err("refused").to_string();
    assert_eq!(
        says(token(Role::Operator, &["app/"], &[]), Asked::Keys(Access::Write, Span::key(b"web/a"))),
        "token/t (operator of keys under app/) may not write the key web/a: the token is limited to other keys"
    );
    assert_eq!(
        says(token(Role::Reader, &[], &[]), Asked::Objects(Access::Write, Kind::Group)),
        "token/t (reader) may not change objects of the kind group: this requires the role operator"
    );
    assert_eq!(
        says(local(LocalUsers::Keys), Asked::Objects(Access::Write, Kind::Job)),
        "user 33 of this machine may not change objects of the kind job: without keys an agent allows that to root and to the user \
         who runs it; `regrow init` makes keys and tokens, `--local-users operator` allows it to all users of this machine"
    );
    assert_eq!(
        says(Identity::Anonymous, Asked::Store),
        "credentials are needed to read the status of the store: send a token (`regrow token create` makes one) or a certificate of \
         this cluster"
    );
    assert_eq!(
        says(token(Role::Operator, &[], &[]), Asked::Keys(Access::Write, Span::key(b"/regrow/decided"))),
        "token/t (operator) may not write the key /regrow/decided: Regrow's own keys require the role admin, and \
         credentials require it without --prefix or --kind"
    );
}
