//! The data folder of an earlier release opens whole. Its master key protects nothing else, and is in the archive too.

use super::{SECOND, is_recording, recording, set_secret};
use crate::support::Cluster;
use crate::support::http::{ask, post};
use regrow_testing::needs;
use serde_json::{Value, json};
use std::process::Command;

/// Its folder is `/`, which every machine has.
const SPEC: &str = r#"
cluster: shop
services:
  web: {checks: [{script: ["true"], interval: 500ms}], tags: [blue]}
groups:
  web:
    service: web
    size: 2
    command: [sh, -c, 'echo "length $${#PASSWORD}"; exec sleep 600']
    environment: {PASSWORD: {secret: db}}
    hooks: {on_boot: {job: hello}}
  edge: {placement: {per_node: 1}, command: [sleep, "600"], after: [group/web]}
jobs:
  hello: {parameters: {who: {type: text, default: you}}, exec: {command: [echo, "hello ${who}"]}}
schedules:
  leap: {job: hello, cron: "30 2 29 2 *", zone: Europe/Berlin}
"#;

/// What must be the same after the upgrade.
const KEPT: [&[&str]; 9] = [
    &["kv", "ls", "app/"],
    &["kv", "history", "app/a"],
    &["kv", "get", "/regrow/desired/cluster"],
    &["kv", "get", "/regrow/desired/group/web"],
    &["kv", "get", "/regrow/desired/service/web"],
    &["job", "show", "hello"],
    &["token", "ls"],
    &["secret", "ls"],
    &["events", "--object", "cluster/shop"],
];

fn start(cluster: &mut Cluster) -> String {
    let [http, etcd] = [(); 2].map(|()| format!("127.0.0.1:{}", cluster.ports.one()));
    cluster.start_and_wait(&[
        "agent",
        "--node",
        "alpha",
        "--master-key",
        "master.key",
        "--http",
        &http,
        "--etcd",
        &etcd,
    ]);
    http
}

fn kept(cluster: &Cluster, http: &str) -> Value {
    let of_commands = KEPT.map(|words| (words.join(" "), cluster.ok(&[words, &["--json"]].concat())));
    let paths = ["/v1/kv/consul/?recurse", "/v1/catalog/node/far", "/api/runs?state=queued&job=hello"];
    let of_paths = paths.map(|path| (path.to_owned(), ask(http, "GET", path, "").body));
    let all = of_commands.into_iter().chain(of_paths);
    let parsed =
        |text: &str| serde_json::Deserializer::from_str(text).into_iter::<Value>().collect::<Result<Value, _>>();
    all.map(|(name, text)| (name, parsed(&text).expect("JSON"))).collect()
}

/// Leaves out what follows from the time and the revision of the question.
fn steady(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !matches!(name.as_str(), "revision" | "nodes"));
            fields.values_mut().for_each(steady);
        }
        Value::Array(items) => items.iter_mut().for_each(steady),
        _ => {}
    }
}

fn tar(cluster: &Cluster, words: &[&str]) {
    let mut tar = Command::new("tar");
    tar.arg("-f").arg(recording(&format!("store-{SECOND}.tar.gz"))).args(words).current_dir(cluster.folder.path());
    assert!(tar.status().expect("tar runs").success());
}

fn record() {
    let mut cluster = Cluster::empty();
    cluster.ok(&["secret", "new-key", "master.key"]);
    let http = start(&mut cluster);
    for value in ["old", "swordfish"] {
        set_secret(cluster.command(&["secret", "set", "db"]), value);
        cluster.ok(&["kv", "put", "app/a", &format!("größe {}", value.len())]);
    }
    cluster.ok(&["kv", "put", "app/large", &"x".repeat(100_000)]);
    let bundle = json!({"root": "/", "files": [["regrow.yaml", SPEC]], "sources": {}});
    let later = json!({"job": "hello", "parameters": {"who": "later"}, "at": 4_000_000_000_000_u64});
    let far = json!({"Node": "far", "Address": "192.0.2.1", "Service": {"Service": "mail", "Port": 25}});
    for answer in [
        post(&http, "/api/apply", &bundle.to_string()),
        post(&http, "/api/runs", &later.to_string()),
        ask(&http, "PUT", "/v1/catalog/register", &far.to_string()),
        ask(&http, "PUT", "/v1/kv/consul/a?flags=7", "1"),
    ] {
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
    cluster.ok(&["token", "create", "ci", "--role", "operator", "--kind", "job", "--prefix", "app/"]);
    cluster.until_status("all is rolled out", |status| {
        status["health"] == "healthy"
            && status["groups"].as_array().is_some_and(|all| all.iter().all(|it| it["settled"] == true))
    });
    cluster.write("kept.json", &kept(&cluster, &http).to_string());
    // As at a power failure: nothing is closed in order.
    cluster.kill_agent();
    tar(&cluster, &["-cz", "--owner=0", "--group=0", "data/store", "master.key", "kept.json"]);
}

#[test]
fn the_store_of_the_second_release_opens_whole() {
    needs!("tar");
    if is_recording(SECOND) {
        record();
    }
    let mut cluster = Cluster::empty();
    tar(&cluster, &["-xz", "--no-same-owner"]);
    let http = start(&mut cluster);
    cluster.until_shown(&["logs", "web-1"], "length 9");
    let status = cluster.until_healthy();
    assert!(status["unknown_records"].is_null(), "{status}");
    let (mut then, mut now) = (serde_json::from_str(&cluster.read("kept.json")).expect("JSON"), kept(&cluster, &http));
    steady(&mut then);
    steady(&mut now);
    for (question, answer) in then.as_object().expect("a map") {
        assert!(answer.to_string().len() > 50, "{question} says little: {answer}");
        assert_eq!(now[question], *answer, "{question}");
    }
    let bundle = json!({"root": "/", "files": [["regrow.yaml", SPEC]], "sources": {}});
    assert_eq!(post(&http, "/api/plan", &bundle.to_string()).json()["differences"], json!([]));
}
