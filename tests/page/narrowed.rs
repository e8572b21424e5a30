//! Tokens for some jobs or services: over the APIs, and on the page.

use super::{Reply, Site};
use crate::support::until;
use regrow_testing::needs;
use serde_json::{Value, json};

const SPEC: &str = "cluster: deploy-all
services: {db: {checks: [{script: [sh, -c, 'echo of-db; exit 2']}]}}
groups: {db: {service: db, command: [sleep, '600']}}
jobs:
  deploy-web: {exec: {command: [echo, of-deploy]}}
  backup: {exec: {command: [echo, of-backup]}}
";

/// A client with one token.
struct Holder<'a> {
    site: &'a Site,
    token: String,
}

impl Holder<'_> {
    fn new<'a>(site: &'a Site, name: &str, flags: &[&str]) -> Holder<'a> {
        let token = site.cluster.ok(&[&["token", "create", name, "--role", "operator"], flags].concat());
        Holder { site, token: token.trim().to_owned() }
    }

    /// `line`: a method and a path.
    fn ask(&self, line: &str, body: Value) -> Reply {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let (token, body) = (format!("authorization: Bearer {}", self.token), body.to_string());
        let words = ["-X", method, "-H", &token, "-H", "content-type: application/json", "-d", &body];
        self.site.curl(path, if method == "GET" { &words[..4] } else { &words })
    }

    fn regrow(&self, words: &[&str]) -> String {
        self.site.cluster.write("token", &self.token);
        self.site.sh("chmod 600 token");
        self.site.cluster.ok(&[words, &["--agent", &self.site.url, "--token-file", "token"]].concat())
    }

    fn get(&self, path: &str) -> Reply {
        self.ask(&format!("GET {path}"), Value::Null)
    }
}

impl Reply {
    #[track_caller]
    fn shows(&self, own: &str, foreign: &[&str]) {
        self.is(200, own);
        assert!(!foreign.iter().any(|text| self.body.contains(text)), "{foreign:?} in {}", self.body);
    }

    fn id(&self) -> String {
        super::between(&self.body, r#""id":""#, "\"")
    }
}

fn site() -> Site {
    let mut site = Site::start(&[]);
    site.cluster.write_spec(SPEC);
    site.cluster.ok(&["apply"]);
    site
}

#[test]
fn a_token_for_some_jobs() {
    needs!("curl");
    let site = site();
    let (ci, all) = (Holder::new(&site, "ci", &["--job", "deploy-*"]), Holder::new(&site, "all", &[]));
    let own = ci.ask("POST /api/runs", json!({"job": "deploy-web", "key": "nightly"})).id();
    let other = all.ask("POST /api/runs", json!({"job": "backup", "key": "nightly"})).id();
    assert_ne!(own, other, "its key holds up no other job");
    site.cluster.until_shown(&["logs", "deploy-all", "of-backup"], "of-backup");
    site.cluster.until_shown(&["logs", "deploy-all", "of-deploy"], "of-deploy");

    ci.get("/api/jobs").shows("deploy-web", &["backup"]);
    ci.get("/api/runs?limit=1").shows(&own, &[&other]);
    ci.get(&format!("/api/runs/{own}/log")).shows("of-deploy", &[]);
    ci.get("/api/explain/job/deploy-web").shows("deploy-web", &["backup"]);
    ci.ask("POST /api/logs/search", json!({"name": "deploy-web"})).shows("of-deploy", &["of-backup"]);
    for search in [json!({}), json!({"name": "deploy-all"}), json!({"only_jobs": ["*"]})] {
        ci.ask("POST /api/logs/search", search).shows("of-deploy", &["of-backup"]);
    }
    ci.ask("POST /api/logs/search", json!({"name": "backup"})).shows("", &["of-backup"]);
    assert!(ci.regrow(&["logs", "deploy-web"]).contains("of-deploy"));
    assert!(ci.regrow(&["job", "run", "deploy-web"]).contains("of-deploy"));
    ci.ask(&format!("POST /api/runs/{own}/retry"), json!({})).is(200, "id");
    ci.ask("POST /api/runs", json!({"job": "backup"})).is(403, "may not change job/backup");
    ci.ask("POST /ansible/role", json!({})).is(403, "may not");
    for verb in ["cancel", "retry"] {
        ci.ask(&format!("POST /api/runs/{other}/{verb}"), json!({})).is(403, "may not");
    }
    let of_run = ["", "/log", "/events", "/artefacts", "/artefact?name=a"].map(|end| format!("/api/runs/{other}{end}"));
    let others =
        ["/api/jobs/backup", "/api/runs?job=backup", "/api/explain/job/backup", "/api/events?object=job/backup"];
    let whole = ["/api/events", "/api/status", "/api/workers", "/api/schedules", &format!("/ansible/results/{other}")];
    for path in of_run.iter().map(String::as_str).chain(others).chain(whole) {
        ci.get(path).is(403, "may not");
    }

    let session = site.log_in(&format!("token={}", ci.token));
    let page = |path: &str| site.curl(path, &["-b", &session]);
    page("/").is(303, "location: /ui/jobs");
    for path in ["/ui/jobs", "/ui/job/deploy-web", "/ui/search?q=", "/ui/change?do=run&name=deploy-web"] {
        page(path).shows("deploy-web", &["backup", "db-0"]);
    }
    page("/ui/logs?name=deploy-web").shows("of-deploy", &["of-backup", r#"value="db""#]);
    let (run, cancel) = (format!("/ui/run/{other}"), format!("/ui/change?do=cancel&name={other}"));
    for path in ["/ui/job/backup", &run, &cancel, "/ui/change?do=run&name=backup", "/ui/services", "/ui/group/db"] {
        page(path).is(403, "may not");
    }
    let form = format!("csrf={}", super::between(&page("/ui/jobs").body, r#"name="csrf" value=""#, "\""));
    let press = |path: &str| site.curl(path, &["-b", &session, "-d", &form]);
    press("/ui/change?do=run&name=deploy-web").is(303, "location: /ui/run/");
    press("/ui/change?do=run&name=backup").is(403, "may not");
    press(&format!("/ui/change?do=retry&name={other}")).is(403, "may not");
}

#[test]
fn a_token_for_some_services() {
    needs!("curl");
    let site = site();
    let (web, all) = (Holder::new(&site, "web", &["--service", "web"]), Holder::new(&site, "all", &[]));
    let register = "PUT /v1/agent/service/register";
    let service = |name: &str, id: &str| json!({"Name": name, "ID": id, "Port": 80, "Check": {"TTL": "1h"}});
    let far = |address: &str, name: &str| json!({"Node": "far", "Address": address, "Service": {"Service": name}});
    all.ask(register, service("mail", "mail-1")).is(200, "");
    let mut like_an_agent = far("192.0.2.1", "mail");
    like_an_agent["Check"] = json!({"CheckID": "serfHealth", "Name": "alive", "Status": "passing"});
    all.ask("PUT /v1/catalog/register", like_an_agent).is(200, "true");
    web.ask(register, service("Web", "web-1")).is(200, "");
    web.ask("PUT /v1/agent/check/pass/service:web-1", Value::Null).is(200, "");
    web.ask("PUT /v1/catalog/register", far("192.0.2.1", "web")).is(200, "true");

    for (line, body) in [
        (register, service("mail", "mail-2")),
        (register, service("db", "db-9")),
        (register, service("web", "mail-1")),
        ("PUT /v1/agent/service/deregister/mail-1", Value::Null),
        ("PUT /v1/agent/service/maintenance/mail-1?enable=true", Value::Null),
        ("PUT /v1/agent/maintenance?enable=true", Value::Null),
        ("PUT /v1/agent/check/pass/service:mail-1", Value::Null),
        ("PUT /v1/agent/check/update/service:mail-1", json!({"Status": "passing"})),
        ("PUT /v1/agent/check/deregister/service:mail-1", Value::Null),
        ("PUT /v1/agent/check/register", json!({"Name": "c", "TTL": "1s"})),
        ("PUT /v1/agent/check/register", json!({"Name": "c", "TTL": "1s", "ServiceID": "mail-1"})),
        ("PUT /v1/catalog/register", far("192.0.2.66", "web")),
        ("PUT /v1/catalog/deregister", json!({"Node": "far"})),
        ("PUT /v1/catalog/deregister", json!({"Node": "far", "ServiceID": "mail"})),
        ("POST /v1/query", json!({"Name": "mail", "Service": {"Service": "web"}})),
        ("POST /api/registry", json!({"node": null, "change": {"deregister": "mail-1"}})),
        (register, json!({"Name": "web", "Check": {"AliasService": "mail-1"}})),
        ("GET /v1/catalog/nodes", Value::Null),
        ("GET /api/explain/service/db", Value::Null),
    ] {
        web.ask(line, body).is(403, "may not");
    }

    until("the check of db has run", || all.get("/v1/health/service/db").body.contains("of-db").then_some(()));
    let foreign = ["mail", "db-0", "of-db"];
    for path in
        ["/v1/catalog/services", "/v1/agent/services", "/v1/agent/checks", "/v1/health/service/web", "/api/services"]
    {
        // The answer to somebody else is in the cache.
        all.get(path).is(200, "");
        web.get(path).shows("eb", &foreign);
    }
    web.get("/v1/health/state/any").shows("web-1", &foreign);
    web.get("/v1/status/leader").is(200, "127.0.0.1:");
    assert!(web.regrow(&["service", "ls"]).contains("web-1"));
    web.get("/v1/health/service/db").shows("[]", &foreign);
    let session = site.log_in(&format!("token={}", web.token));
    site.curl("/", &["-b", &session]).is(303, "location: /ui/services");
    for path in ["/ui/services", "/ui/service/web", "/ui/search?q="] {
        site.curl(path, &["-b", &session]).shows("service/web", &foreign);
    }
    site.curl("/ui/service/db", &["-b", &session]).is(403, "may not");
    web.ask("PUT /v1/agent/service/deregister/web-1", Value::Null).is(200, "");
    Holder::new(&site, "db", &["--service", "db"]).ask(register, service("db", "db-9")).is(200, "");
}

/// The events of an instance quote its output.
#[test]
fn an_explanation_has_only_events_that_the_token_is_for() {
    needs!("curl");
    let site = site();
    let (services, all) = (Holder::new(&site, "services", &["--kind", "service"]), Holder::new(&site, "all", &[]));
    let instance = r#""object":"instance/db-0""#;
    until("the chain has the instance", || all.get("/api/explain/service/db").body.contains(instance).then_some(()));
    services.get("/api/explain/service/db").shows("service/db", &[instance]);
}
