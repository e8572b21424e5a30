//! The data folder of an earlier release opens whole. Its master key protects nothing else, and is in the archive too.

use super::{FIRST, FOURTH, SECOND, is_recording, recording, set_secret};
use crate::support::http::{ask, post};
use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::{Cluster, script, until};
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

/// The first release had neither secrets nor hooks.
const FIRST_SPEC: &str = r#"
cluster: shop
services:
  web: {checks: [{script: ["true"], interval: 500ms}], tags: [blue]}
groups:
  web:
    service: web
    size: 2
    provider: process
    command: [sh, -c, 'echo "length $${#PASSWORD}"; exec sleep 600']
    environment: {PASSWORD: swordfish}
  edge: {size: 1, provider: process, command: [sleep, "600"], after: [group/web]}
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

fn spec_of(release: &str) -> &'static str {
    if release == FIRST { FIRST_SPEC } else { SPEC }
}

fn start(cluster: &mut Cluster) -> String {
    let [http, etcd] = [(); 2].map(|()| format!("127.0.0.1:{}", cluster.ports.one()));
    let words = ["agent", "--node", "alpha", "--http", &http, "--etcd", &etcd];
    cluster.start_with(&words, &[("REGROW_MASTER_KEY_FROM", "master.key")]);
    until("the agent answers", || cluster.try_status());
    http
}

fn kept(cluster: &Cluster, http: &str, release: &str) -> Value {
    let existed = |question: &str| release != FIRST || question != "secret" && !question.starts_with("/v1");
    let commands = KEPT.into_iter().filter(|words| existed(words[0]));
    let of_commands = commands.map(|words| (words.join(" "), cluster.ok(&[words, &["--json"]].concat())));
    let paths = ["/v1/kv/consul/?recurse", "/v1/catalog/node/far", "/api/runs?state=queued&job=hello"];
    let of_paths = paths.into_iter().filter(|path| existed(path));
    let all = of_commands.chain(of_paths.map(|path| (path.to_owned(), ask(http, "GET", path, "").body)));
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

fn tar(cluster: &Cluster, release: &str, words: &[&str]) {
    let mut tar = Command::new("tar");
    tar.arg("-f").arg(recording(&format!("store-{release}.tar.gz"))).args(words).current_dir(cluster.folder.path());
    assert!(tar.status().expect("tar runs").success());
}

fn record(release: &str) {
    let mut cluster = Cluster::empty();
    let has_secrets_and_consul = release != FIRST;
    let mut files = vec!["data/store", "kept.json"];
    if has_secrets_and_consul {
        cluster.ok(&["secret", "new-key", "master.key"]);
        files.push("master.key");
    }
    let http = start(&mut cluster);
    for value in ["old", "swordfish"] {
        if has_secrets_and_consul {
            set_secret(cluster.command(&["secret", "set", "db"]), value);
        }
        cluster.ok(&["kv", "put", "app/a", &format!("größe {}", value.len())]);
    }
    cluster.ok(&["kv", "put", "app/large", &"x".repeat(100_000)]);
    let bundle = json!({"root": "/", "files": [["regrow.yaml", spec_of(release)]], "sources": {}});
    let later = json!({"job": "hello", "parameters": {"who": "later"}, "at": 4_000_000_000_000_u64});
    let mut answers =
        vec![post(&http, "/api/apply", &bundle.to_string()), post(&http, "/api/runs", &later.to_string())];
    if has_secrets_and_consul {
        let far = json!({"Node": "far", "Address": "192.0.2.1", "Service": {"Service": "mail", "Port": 25}});
        answers.push(ask(&http, "PUT", "/v1/catalog/register", &far.to_string()));
        answers.push(ask(&http, "PUT", "/v1/kv/consul/a?flags=7", "1"));
    }
    for answer in answers {
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
    cluster.ok(&["token", "create", "ci", "--role", "operator", "--kind", "job", "--prefix", "app/"]);
    cluster.until_status("all is rolled out", |status| {
        status["health"] == "healthy"
            && status["groups"].as_array().is_some_and(|all| all.iter().all(|it| it["settled"] != false))
    });
    cluster.write("kept.json", &kept(&cluster, &http, release).to_string());
    // As at a power failure: nothing is closed in order.
    cluster.kill_agent();
    tar(&cluster, release, &[vec!["-cz", "--owner=0", "--group=0"], files].concat());
}

#[test]
fn the_store_of_the_first_release_opens_whole() {
    needs!("tar");
    open_store_of(FIRST);
}

#[test]
fn the_store_of_the_second_release_opens_whole() {
    needs!("tar");
    open_store_of(SECOND);
}

fn open_store_of(release: &str) {
    if is_recording(release) {
        return record(release);
    }
    let mut cluster = Cluster::empty();
    tar(&cluster, release, &["-xz", "--no-same-owner"]);
    let http = start(&mut cluster);
    cluster.until_shown(&["logs", "web-1"], "length 9");
    cluster.until_shown(&["kv", "get", "/regrow/format"], "16");
    let status = cluster.until_healthy();
    assert!(status["unknown_records"].is_null(), "{status}");
    let (mut then, mut now) =
        (serde_json::from_str(&cluster.read("kept.json")).expect("JSON"), kept(&cluster, &http, release));
    steady(&mut then);
    steady(&mut now);
    for (question, answer) in then.as_object().expect("a map") {
        assert!(answer.to_string().len() > 50, "{question} says little: {answer}");
        assert_eq!(now[question], *answer, "{question}");
    }
    let plan = |spec: &str| {
        let bundle = json!({"root": "/", "files": [["regrow.yaml", spec]], "sources": {}});
        post(&http, "/api/plan", &bundle.to_string()).json()["differences"].clone()
    };
    let spec = spec_of(release);
    assert!(plan(spec).to_string().contains("unprivileged"), "{}", plan(spec));
    let as_root = spec.replace("    size: 2", "    user: root\n    size: 2").replace("edge: {", "edge: {user: root, ");
    let closed = |group| json!({"object": group, "verb": "update", "fields": ["public: (default) → false"]});
    assert_eq!(plan(&as_root), json!([closed("group/edge"), closed("group/web")]));
}

#[test]
fn the_store_of_the_fourth_release_opens_whole() {
    needs!(SCRIPT, DOCKER, "etcdctl", "git", "haproxy", "tar");
    let archive = recording(&format!("store-{FOURTH}.tar.gz"));
    let program = Cluster::empty().program.clone();
    let variables = [("PROGRAM", program.as_os_str()), ("ARCHIVE", archive.as_os_str())];
    let script = if is_recording(FOURTH) { "released/apps_record.sh" } else { "released/editions_store.sh" };
    script::run(script, 1, &[], &variables);
}

#[test]
fn primary_groups_of_an_old_store_wait_for_a_plan() {
    needs!(SCRIPT, "etcdctl", "slapd");
    script::run("released/primary_groups.sh", 1, &[], &[]);
}
