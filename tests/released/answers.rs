//! Programs written against an earlier release get the same answers. A recording holds what its command line (`--json`),
//! its HTTP APIs and its records said, and each answer of today must have all of it.
//!
//! New fields may come. Texts for people may change; everything else that was the same in two recordings must be the same now.

use super::{FIRST, SECOND, THIRD, is_recording, recording, set_secret};
use crate::support::http::{ask, post};
use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::{Cluster, script, until};
use regrow_testing::needs;
use serde_json::{Map, Value, json};

const SPEC: &str = r#"
cluster: shop
services:
  web: {checks: [{process: true}], tags: [blue]}
groups:
  web:
    service: web
    size: 2
    provider: process
    command: [sh, -c, "echo hello from $INSTANCE; exec sleep 1000"]
    environment: {COLOUR: blue}
    port: PORTS
    update: {max_unavailable: 2}
templates:
  list: {source: list.j2, destination: list.txt, vars: {colour: blue}}
jobs:
  hello:
    description: greets
    parameters: {who: {type: text, default: you, description: whom}}
    exec: {command: [echo, "hello ${who}"]}
  fails: {exec: {command: ["false"]}, retry: {times: 0}}
  steps: {steps: [{name: one, exec: {command: [echo, one]}}, {name: two, when: failure, exec: {command: [echo, two]}}]}
schedules:
  nightly: {job: hello, cron: "30 2 * * 1-5", zone: Europe/Berlin, parameters: {who: night}}
governor: {budget: {changes: 1000}}
"#;

/// Fields that may have another value: texts for people, what depends on the order of events or on the machine, and who
/// started a run (`by`), which was `http` where the caller is known today.
const FREE: [&str; 18] = [
    "by",
    "chain",
    "create_revision",
    "detail",
    "error",
    "fields",
    "host_keys",
    "message",
    "mod_revision",
    "now",
    "output",
    "reason",
    "revision",
    "rollout",
    "settled",
    "summary",
    "version",
    "why",
];

/// The ends of the differences that users gain from. Each has an upgrade step in the changelog.
const INTENDED: [&str; 7] = [
    r#"process.user was null and is "unprivileged""#,
    r#"and `sandbox: false` keeps it so"]"#,
    r#"and `--sandbox=false` keeps it so"]"#,
    r#"blog","verb":"update","fields":["buffer: (default) → requests","forwarded_headers: (default) → full"]}]"#,
    r#"-web","verb":"update","fields":["buffer: (default) → requests","forwarded_headers: (default) → full"]}]"#,
    r#"deploy -C wiki --json.answer[0].verdict was "unchanged" and is "deployed""#,
    r#""drift":"report","revert_after":"10m","secrets":["*"]}"#,
];

/// What stands in a recording for a value that differs from run to run.
const ANY: &str = "(any)";

struct Session {
    cluster: Cluster,
    http: String,
    answers: Map<String, Value>,
}

impl Session {
    fn start(mut cluster: Cluster, flags: &[&str]) -> Session {
        cluster.write("list.j2", "{% for e in services.web %}{{ e.id }} {% endfor %}{{ vars.colour }}\n");
        cluster.write_spec(SPEC);
        let port = |cluster: &mut Cluster| format!("127.0.0.1:{}", cluster.ports.one());
        let (http, etcd, gossip) = (port(&mut cluster), port(&mut cluster), port(&mut cluster));
        let addresses = ["--http", &http, "--etcd", &etcd, "--gossip", &gossip];
        cluster.start_and_wait(&[&["agent", "--node", "alpha", "--jobs", "2"], &addresses[..], flags].concat());
        Session { cluster, http, answers: Map::new() }
    }

    /// A command that prints JSON, as a whole or by lines.
    fn cli(&mut self, words: &[&str]) -> Value {
        self.cli_as(&words.join(" "), words)
    }

    /// The same under another name, for words that differ from run to run.
    fn cli_as(&mut self, name: &str, words: &[&str]) -> Value {
        let output = self.cluster.run(&[words, &["--json"]].concat());
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        let mut value = parsed(&text);
        // Records are JSON in a text.
        if let Some(record) = value["value"].as_str().and_then(|text| serde_json::from_str::<Map<_, _>>(text).ok()) {
            value["value"] = record.into();
        }
        let answer = json!({"exit": output.status.code(), "answer": value});
        self.answers.insert(format!("regrow {name} --json"), answer);
        value
    }

    fn get(&mut self, name: &str, path: &str) -> Value {
        let answer = ask(&self.http, "GET", path, "");
        self.http_answer(&format!("GET {name}"), answer.status, &answer.body)
    }

    fn post(&mut self, path: &str, body: &Value) -> Value {
        self.post_as(path, path, body)
    }

    fn post_as(&mut self, name: &str, path: &str, body: &Value) -> Value {
        let answer = post_json(&self.http, path, body);
        self.http_answer(&format!("POST {name}"), answer.0, &answer.1)
    }

    fn http_answer(&mut self, name: &str, status: u16, body: &str) -> Value {
        let value = parsed(body);
        self.answers.insert(name.to_owned(), json!({"status": status, "answer": value}));
        value
    }
}

fn post_json(endpoint: &str, path: &str, body: &Value) -> (u16, String) {
    let answer = post(endpoint, path, &body.to_string());
    (answer.status, answer.body)
}

/// JSON, a value a line as a list, or text as it is.
fn parsed(text: &str) -> Value {
    serde_json::from_str(text)
        .or_else(|_| text.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>().map(Value::Array))
        .unwrap_or_else(|_| Value::String(text.to_owned()))
}

/// Everything that the first release is asked, in order.
fn ask_first() -> Session {
    let mut s = Session::start(Cluster::empty(), &[]);
    s.cli(&["plan"]);
    s.cli(&["apply"]);
    s.cluster.until_healthy();
    // The instances are healthy before the end of the rollout is recorded. A plan in between lists that record.
    s.cluster.ok(&["apply", "--wait", "60s"]);
    for words in [
        &["status"][..],
        &["plan"],
        &["group", "ls"],
        &["service", "ls"],
        &["template", "ls"],
        &["explain", "instance/web-0"],
        &["explain", "group/web"],
        &["events", "--object", "instance/web-0"],
        &["logs", "web-0"],
        &["job", "ls"],
        &["job", "show", "hello"],
        &["job", "show", "steps"],
        &["job", "schedule"],
        &["job", "schedule", "nightly", "--next", "2"],
        &["job", "workers"],
        &["job", "run", "hello", "who=me", "--dry-run"],
        &["job", "run", "hello", "who=me"],
        &["job", "run", "fails"],
        &["job", "run", "steps"],
        &["job", "run", "none"],
        &["kv", "put", "app/a", "1"],
        &["kv", "put", "app/a", "2"],
        &["kv", "get", "app/a"],
        &["kv", "get", "app/none"],
        &["kv", "ls", "app/"],
        &["kv", "history", "app/a"],
        &["kv", "del", "app/a"],
        &["store", "status"],
        &["store", "snapshot", "copy.db"],
        &["token", "ls"],
        &["audit", "--last", "1"],
    ] {
        s.cli(words);
    }
    s.cli_as("members", &["serf", "members"]);
    let run = s.cli(&["job", "runs", "hello"])[0]["id"].as_str().expect("a run").to_owned();
    s.cli_as("job status RUN", &["job", "status", &run]);
    s.cli_as("job logs RUN", &["job", "logs", &run]);
    s.cli_as("job retry RUN", &["job", "retry", &run]);
    s.cli_as("job cancel RUN", &["job", "cancel", &run]);
    for kind in ["desired/cluster", "desired/service/web", "desired/group/web", "desired/instance/web-0"] {
        s.cli(&["kv", "get", &format!("/regrow/{kind}")]);
    }
    for kind in ["node/alpha", "service/web", "endpoint/web/web-0", "instance/web-0", "template/list/alpha"] {
        s.cli(&["kv", "get", &format!("/regrow/observed/{kind}")]);
    }

    for path in [
        "/api/health",
        "/api/status",
        "/api/plan",
        "/api/explain/instance/web-0",
        "/api/explain/none/web",
        "/api/templates/list",
        "/api/templates/none",
        "/api/events?last=1",
        "/api/instances/web-0/logs?tail=1",
        "/api/members",
        "/api/jobs",
        "/api/jobs/hello",
        "/api/jobs/none",
        "/api/schedules",
        "/api/workers",
        "/api/runs?job=hello",
        "/api/tokens",
        "/api/none",
    ] {
        s.get(path, path);
    }
    let spec = "cluster: shop\ngroups:\n  web: {size: 1, provider: process, command: [sleep, '9']}\n";
    let bundle = json!({"root": "/srv", "files": [["regrow.yaml", spec]], "sources": {}});
    s.post("/api/plan", &bundle);
    let wrong = json!({"root": "/srv", "files": [["regrow.yaml", "cluster: shop\ngroup: {}\n"]], "sources": {}});
    s.post("/api/apply", &wrong);
    s.post("/api/pause", &json!({"why": "lunch", "seconds": 60}));
    s.post("/api/resume", &json!(null));
    s.post_as("/api/resume again", "/api/resume", &json!(null));
    s.post("/api/groups/web/scale", &json!({"size": 1}));
    s.post("/api/groups/none/scale", &json!({"size": 1}));
    s.post("/api/groups/web/replace", &json!(null));
    s.post("/api/instances/web-0/restart", &json!(null));
    let run = s.post("/api/runs", &json!({"job": "hello", "parameters": {"who": "http"}, "key": "one"}));
    let id = run["id"].as_str().unwrap_or_else(|| panic!("a run: {run}")).to_owned();
    let ended = || (ask(&s.http, "GET", &format!("/api/runs/{id}"), "").json()["state"] == "succeeded").then_some(());
    until("the run has ended", ended);
    for path in ["", "/log", "/events", "/artefacts"] {
        s.get(&format!("/api/runs/ID{path}"), &format!("/api/runs/{id}{path}"));
    }
    s.get("/ansible/results/ID", &format!("/ansible/results/{id}"));
    s.post_as("/api/runs/ID/cancel", &format!("/api/runs/{id}/cancel"), &json!({}));
    s
}

/// The same for the second release: what it has added to those answers, and what is new in it.
fn ask_second() -> Session {
    let first = ask_first().answers.clone();
    let cluster = Cluster::empty();
    cluster.ok(&["secret", "new-key", "master.key"]);
    let mut s = Session::start(cluster, &["--master-key", "master.key", "--tag", "zone=a"]);
    s.answers = first;
    s.cluster.ok(&["apply", "--wait", "60s"]);
    set_secret(s.cluster.command(&["secret", "set", "db"]), "swordfish");
    s.cluster.until_shown(&["logs", "web-0", "hello"], "hello from");
    let check = json!({"TTL": "1h", "Status": "passing"});
    let service = json!({"Name": "mail", "Port": 25, "Tags": ["a"], "Meta": {"v": "1"}, "Check": check});
    for (path, body) in [
        ("/v1/agent/service/register", service),
        ("/v1/catalog/register", json!({"Node": "far", "Address": "192.0.2.1", "Service": {"Service": "mail"}})),
        ("/v1/agent/check/warn/service:mail?note=slow", Value::Null),
        ("/v1/kv/app/a?flags=3", json!(1)),
        ("/v1/kv/app/a?cas=1", json!(2)),
        ("/v1/txn", json!([{"KV": {"Verb": "get", "Key": "app/a"}}, {"KV": {"Verb": "set", "Key": "app/b"}}])),
        ("/v1/session/create", json!({"Name": "lock", "TTL": "600s"})),
        ("/v1/agent/service/deregister/none", Value::Null),
    ] {
        let answer = ask(&s.http, "PUT", path, &body.to_string());
        s.http_answer(&format!("PUT {path}"), answer.status, &answer.body);
    }
    for words in [
        &["node", "ls"][..],
        &["node", "drain", "alpha", "--dry-run"],
        &["secret", "ls"],
        &["deploy", "ls"],
        &["notify", "ls"],
        &["explain", "service/mail"],
        &["explain", "node/none"],
        &["logs", "web-0", "hello"],
        &["token", "create", "ci", "--role", "operator", "--kind", "job", "--prefix", "app/", "--secret", "db*"],
        &["token", "show", "ci"],
    ] {
        s.cli(words);
    }
    s.cli_as("service ls with registrations", &["service", "ls"]);
    for path in [
        "/api/secrets",
        "/api/deploys",
        "/api/pools",
        "/api/nodes/alpha/drain",
        "/v1/agent/services",
        "/v1/agent/checks",
        "/v1/agent/health/service/name/mail",
        "/v1/catalog/datacenters",
        "/v1/catalog/services",
        "/v1/catalog/service/mail",
        "/v1/catalog/node/far",
        "/v1/health/service/web?passing",
        "/v1/health/service/mail?filter=Service.Meta.v==1",
        "/v1/health/state/warning",
        "/v1/kv/app/?recurse",
        "/v1/kv/app/?keys",
        "/v1/kv/app/a?raw",
        "/v1/kv/none",
        "/v1/session/list",
        "/v1/query",
    ] {
        s.get(path, path);
    }
    s.post("/api/logs/search", &json!({"name": "web-0"}));
    let metrics = ask(&s.http, "GET", "/metrics", "").body;
    let types = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    s.answers.insert("GET /metrics".to_owned(), types.collect());
    s
}

/// The same for the third release. `apps_store.sh` opens its store, and asks about its apps.
fn ask_third() -> Session {
    let mut session = ask_second();
    let responses = session.cluster.path("responses.json");
    let archive = recording(&format!("store-{THIRD}.tar.gz"));
    let variables = [
        ("PROGRAM", session.cluster.program.as_os_str()),
        ("ARCHIVE", archive.as_os_str()),
        ("RESPONSES", responses.as_os_str()),
    ];
    script::run("released/apps_store.sh", 1, &[], &variables);
    let about_apps: Map<String, Value> = serde_json::from_str(&session.cluster.read("responses.json")).expect("JSON");
    session.answers.extend(about_apps);
    session
}

/// One recording of two: what differs between them says nothing, and neither do times.
fn common(one: &Value, other: &Value) -> Value {
    let is_time = |value: &Value| value.as_u64().is_some_and(|number| number > 1_000_000_000_000);
    match (one, other) {
        (Value::Object(a), Value::Object(b)) => {
            let both = a.iter().filter_map(|(key, value)| Some((key.clone(), common(value, b.get(key)?))));
            Value::Object(both.collect())
        }
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            a.iter().zip(b).map(|(a, b)| common(a, b)).collect()
        }
        _ if one == other && !is_time(one) => one.clone(),
        _ => Value::String(ANY.to_owned()),
    }
}

/// Where an answer lacks something of a recorded one. Numbers above 9 are sizes, ports, revisions and the like: they may differ.
fn lacks(path: &str, old: &Value, new: &Value, found: &mut Vec<String>) {
    match (old, new) {
        (Value::String(any), _) if any == ANY => {}
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old {
                let path = format!("{path}.{key}");
                match new.get(key) {
                    _ if FREE.contains(&key.as_str()) && new.contains_key(key) => {}
                    Some(new) => lacks(&path, value, new, found),
                    // For a reader of JSON both say that there is none.
                    None if value.is_null() => {}
                    // It is there only in the first seconds of an instance.
                    None if key == "watched" => {}
                    None => found.push(format!("{path} is gone; it was {value}")),
                }
            }
        }
        // Each release adds to the features of a node.
        (Value::Array(old), Value::Array(new))
            if path.ends_with(".features") && old.iter().all(|name| new.contains(name)) => {}
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            old.iter()
                .zip(new)
                .enumerate()
                .for_each(|(at, (old, new))| lacks(&format!("{path}[{at}]"), old, new, found));
        }
        (Value::Number(old), Value::Number(new)) if old.as_f64() > Some(9.0) && new.as_f64() > Some(9.0) => {}
        _ if old == new => {}
        _ => found.push(format!("{path} was {old} and is {new}")),
    }
}

fn check(commit: &str, ask_all: fn() -> Session) {
    let path = recording(&format!("answers-{commit}.json"));
    let session = ask_all();
    let now = Value::Object(session.answers.clone());
    if is_recording(commit) {
        // While the first agent runs, so that the second has other ports.
        let recorded = common(&now, &Value::Object(ask_all().answers.clone()));
        let text = serde_json::to_string_pretty(&recorded).expect("JSON");
        std::fs::write(&path, format!("{text}\n")).expect("written");
    }
    let recorded: Value =
        serde_json::from_str(&std::fs::read_to_string(&path).expect("the recording")).expect("the recording is JSON");
    assert!(recorded.as_object().is_some_and(|all| all.len() > 80), "the recording says little");
    let mut found = Vec::new();
    lacks("", &recorded, &now, &mut found);
    found.retain(|difference| !INTENDED.iter().any(|end| difference.ends_with(end)));
    assert!(found.is_empty(), "programs that rely on this would break:\n{}", found.join("\n"));
}

#[test]
fn programs_of_the_first_release_go_on_working() {
    check(FIRST, ask_first);
}

#[test]
fn programs_of_the_second_release_go_on_working() {
    check(SECOND, ask_second);
}

#[test]
fn programs_and_apps_of_the_third_release_go_on_working() {
    needs!(SCRIPT, DOCKER, "git", "haproxy", "tar");
    check(THIRD, ask_third);
}
