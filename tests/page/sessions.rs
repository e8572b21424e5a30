//! What a cookie allows, limits on requests, and the page without its store.

use super::{Site, between};
use crate::support::{Cluster, until};
use regrow_testing::needs;

const SPEC: &str = "cluster: shop\ngroups:\n  web: {size: 0, command: [sleep, 999]}\n";
const SCALE: &str = "/ui/change?do=scale&name=web&size=1";

fn form(site: &Site, cookie: &str) -> String {
    format!("csrf={}", between(&site.curl("/", &["-b", cookie]).body, r#"name="csrf" value=""#, "\""))
}

/// A change needs the cookie, its own token, our origin and the role. A logout ends the session, and not its token.
#[test]
fn no_other_site_changes_anything() {
    needs!("curl");
    let mut site = Site::start(&[]);
    site.apply(SPEC);
    site.curl("/ui/nodes", &["-H", "accept: text/html"]).is(303, "location: /ui/login?next=%2Fui%2Fnodes");
    site.curl("/", &["-H", "accept: text/event-stream"]).is(401, "credentials");
    site.curl("/ui/login", &["-d", "token="]).is(401, "the token is wrong");
    let login = format!("token={}", site.token("operator"));
    site.curl("/ui/login", &["-d", &login]).is(303, "Secure; HttpOnly; SameSite=Lax");
    site.curl("/ui/login", &["-d", &login, "-H", "origin: https://other.example"]).is(403, "another origin");
    let (operator, reader) = (site.log_in(&login), site.log_in(&format!("token={}", site.token("reader"))));
    let (own, readers) = (form(&site, &operator), form(&site, &reader));

    site.curl(SCALE, &["-b", &operator, "-H", "sec-fetch-site: cross-site"]).is(200, "frame-ancestors 'none'");
    site.curl(SCALE, &["-b", &operator, "-d", ""]).is(403, "nothing was changed");
    site.curl(SCALE, &["-b", &operator, "-d", &readers]).is(403, "nothing was changed");
    site.curl(SCALE, &["-b", &reader, "-d", &readers]).is(403, "requires the role operator");
    for header in ["origin: https://other.example", "origin: null", "sec-fetch-site: same-site"] {
        site.curl(SCALE, &["-b", &operator, "-d", &own, "-H", header]).is(403, "another origin");
    }
    for path in ["/api/status", "/ansible/adhoc/?host=a"] {
        site.curl(path, &["-b", &operator]).is(401, "credentials");
    }
    assert!(site.cluster.instances("web").is_empty());
    let behind_proxy = ["-H", "origin: https://proxy.example", "-H", "sec-fetch-site: same-origin"];
    site.curl(SCALE, &[&["-b", &operator, "-d", &own][..], &behind_proxy].concat()).is(303, "/ui/group/web");

    site.curl("/ui/login", &["-d", &operator.replace("__Host-regrow", "token")]).is(401, "the token is wrong");
    site.curl("/ui/logout", &["-b", &operator, "-d", &own]).is(303, "Max-Age=0");
    site.curl("/", &["-b", &operator]).is(401, "credentials");
    site.curl("/", &["-b", &site.log_in(&login)]).is(200, "token/operator");
}

/// Each address and each login has its own limit, on both listeners. The Unix socket has none.
#[test]
fn too_many_requests_get_429() {
    needs!("curl");
    let site = Site::start(&["--etcd", "127.0.0.1:0", "--http-rate", "1", "--etcd-rate", "1"]);
    let token = format!("token: {}", site.token("reader"));
    for path in ["/api/health".to_owned(), format!("{}/version", site.etcd_url())] {
        let from =
            |host: u8, header: &str| site.curl(&path, &["--interface", &format!("127.0.0.{host}"), "-H", header]);
        let first_refusal = |ask: &dyn Fn(u8) -> super::Reply| {
            let (host, reply) =
                (10..200).map(|host| (host, ask(host))).find(|(_, reply)| reply.status != 200).expect("a limit");
            assert!(host >= 20, "a burst of ten passes");
            reply.is(429, "retry-after: 1");
        };
        first_refusal(&|_| from(2, "a: b"));
        first_refusal(&|host| from(host, &token));
        until("it passes again", || (from(2, "a: b").status == 200).then_some(()));
    }
    for _ in 0..30 {
        site.cluster.ok(&["status"]);
    }
}

/// A session counts on every node. Without the store's node, another one shows what it knew, and lets people log in.
#[test]
fn the_page_works_while_the_store_is_down() {
    needs!("curl");
    let mut first = Site::start(&["--etcd", "127.0.0.1:0"]);
    first.apply(SPEC);
    let cluster = Cluster::empty();
    first.sh(&format!(
        "\"$REGROW\" key node n2 --address 127.0.0.1; mkdir -m 700 {0}; mv n2-keys {0}/keys",
        cluster.path("data").display()
    ));
    let second = Site::of(cluster, &["--node", "n2", "--store", &first.etcd_url()]);
    let login = format!("token={}", first.token("operator"));
    let cookie = first.log_in(&login);
    let shows = |text: &str| until(text, || second.curl("/", &["-b", &cookie]).body.contains(text).then_some(()));
    shows("spec applied");
    first.cluster.kill_agent();
    shows("The store does not answer");
    let cookie = second.log_in(&login);
    second.curl("/ui/events", &["-b", &cookie]).is(200, "spec applied");
    second.curl("/ui/group/web", &["-b", &cookie]).is(200, "regrow explain");
    second.curl(SCALE, &["-b", &cookie]).is(503, "the store does not answer");
}

#[test]
fn a_token_for_jobs_opens_only_their_pages() {
    needs!("curl");
    let mut site = Site::start(&[]);
    site.apply("cluster: shop\njobs: {hello: {exec: {command: ['true']}}}\n");
    let token = site.cluster.ok(&["token", "create", "ci", "--role", "operator", "--kind", "job"]);
    let session = site.log_in(&format!("token={}", token.trim()));
    for path in ["/ui/jobs", "/ui/job/hello", "/ui/change?do=run&name=hello"] {
        site.curl(path, &["-b", &session]).is(200, "hello");
    }
    site.curl("/", &["-b", &session]).is(303, "location: /ui/jobs");
    for path in ["/ui/nodes", "/ui/services", "/ui/change?do=pause"] {
        site.curl(path, &["-b", &session]).is(403, "may not");
    }
}
