//! Output and resource use of instances on several nodes, asked at any of their agents.

use crate::support::Cluster;
use regrow_testing::Process;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

/// Two agents on one store. `web` has two instances on each node. Each prints ten lines, and a line more for each file
/// `go` that it finds in the spec's folder.
struct Nodes {
    one: Cluster,
    two: Cluster,
}

const SPEC: &str = r#"cluster: test
groups:
  web:
    size: 4
    provider: process
    command: [sh, -c, 'for n in 0 1 2 3 4 5 6 7 8 9; do echo "line $n of $INSTANCE"; done; echo oh >&2; until [ -e go ]; do sleep 0.05; done; echo went on; exec sleep 600']
    stop: {signal: KILL}
"#;

impl Nodes {
    fn start(keys: bool) -> Nodes {
        let (mut one, mut two) = (Cluster::with_spec(SPEC), Cluster::empty());
        if keys {
            one.ok(&["init", "--node", "one", "--address", "127.0.0.1"]);
            std::fs::create_dir(two.path("data")).expect("a folder");
            let folder = two.path("data/keys").display().to_string();
            one.ok(&["key", "node", "two", "--address", "127.0.0.1", "--out", &folder]);
        }
        let any = "127.0.0.1:0";
        one.start_and_wait(&["agent", "--node", "one", "--etcd", any, "--http", any, "--gossip", any]);
        let scheme = if keys { "https" } else { "http" };
        let store = format!("{scheme}://{}", one.listener("etcd"));
        two.start_and_wait(&["agent", "--node", "two", "--store", &store, "--http", any, "--gossip", any]);
        one.until_status("both are there", |status| status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 2));
        one.ok(&["apply", "--wait", "60s"]);
        Nodes { one, two }
    }

    /// The instances of a node.
    fn on(&self, node: &str) -> Vec<String> {
        let on = |instance: &Value| instance["node"] == node;
        let id = |instance: Value| instance["id"].as_str().expect("a text").to_owned();
        self.one.instances("web").into_iter().filter(on).map(id).collect()
    }
}

/// A command whose lines are read as they come.
struct Following {
    child: Process,
    lines: std::io::Lines<BufReader<std::process::ChildStdout>>,
}

impl Following {
    fn start(cluster: &Cluster, words: &[&str]) -> Following {
        let mut child = cluster.command(words).stdout(Stdio::piped()).spawn().expect("it starts");
        let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        Following { child: Process(child), lines }
    }

    fn next(&mut self, count: usize) -> Vec<String> {
        self.lines.by_ref().take(count).map(|line| line.expect("UTF-8")).collect()
    }
}

/// Every agent shows the output of every instance, filtered where it is; a group's has names; and a follower sees the end
/// of an instance.
fn reads_from_any_node(keys: bool) {
    let nodes = Nodes::start(keys);
    let (here, there) = (nodes.on("one"), nodes.on("two"));
    assert_eq!((here.len(), there.len()), (2, 2));
    for id in here.iter().chain(&there) {
        for agent in [&nodes.one, &nodes.two] {
            agent.until_shown(&["logs", id], &format!("line 9 of {id}\n"));
            assert_eq!(
                agent.ok(&["logs", id, "--grep", "line [0-5]", "--tail", "2"]),
                format!("line 4 of {id}\nline 5 of {id}\n")
            );
        }
    }
    nodes.one.until_shown(&["logs", "web", "--grep", "^oh$"], &format!("{} ! oh\n", there[1]));
    let lines = nodes.one.ok(&["logs", "web", "--json", "--grep", "line 7", "--since", "1h"]);
    let lines: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(lines.len(), 4, "{lines:?}");
    assert!(lines.is_sorted_by_key(|line| line["ts"].as_str().expect("a time").to_owned()), "{lines:?}");
    assert!(
        lines.iter().all(|line| line["line"] == format!("line 7 of {}", line["instance"].as_str().expect("a name")))
    );
    assert_eq!(nodes.one.ok(&["logs", "web", "--since", "2099-01-01T00:00:00Z"]), "");

    let mut group = Following::start(&nodes.one, &["logs", "web", "--follow", "--grep", "line 9|went"]);
    assert!(group.next(4).iter().all(|line| line.contains("| line 9 of web-")));
    let mut last = Following::start(&nodes.one, &["logs", "web-3", "--follow", "--tail", "1", "--grep", "line|went"]);
    assert_eq!(last.next(1), ["line 9 of web-3"]);
    nodes.one.write("go", "");
    assert!(group.next(4).iter().all(|line| line.ends_with("| went on")));
    assert_eq!(last.next(1), ["went on"]);
    nodes.one.ok(&["group", "scale", "web", "3"]);
    assert_eq!(last.next(1), [""; 0], "it ends with its instance");
    assert!(last.child.wait().expect("it ends").success());
    // The output of one that was removed is found where it ran.
    for agent in [&nodes.one, &nodes.two] {
        assert!(agent.ok(&["logs", "web-3"]).contains("line 9 of web-3"));
    }
}

#[test]
fn logs_of_any_node() {
    reads_from_any_node(false);
}

/// The same with keys: agents show each other their certificates.
#[test]
fn logs_of_any_node_with_keys() {
    reads_from_any_node(true);
}

/// One agent tells what the instances and nodes of all use: a busy instance has a whole processor or its share of one, also
/// if the work is done by a child in a session of its own. A node that does not answer is named.
#[test]
fn usage_of_all_nodes() {
    let mut nodes = Nodes::start(false);
    // Until then the instances of `web` poll, which takes CPU.
    nodes.one.write("go", "");
    for slot in 0..4 {
        nodes.one.until_shown(&["logs", "web"], &format!("web-{slot} | went on"));
    }
    let command = "[sh, -c, \"setsid sh -c 'while :; do :; done' & exec sleep 600\"]";
    let spec = format!("{SPEC}  busy:\n    size: 1\n    provider: process\n    command: {command}\n");
    nodes.one.write_spec(&spec);
    nodes.one.ok(&["apply", "--wait", "60s"]);
    let status: Value = serde_json::from_str(&nodes.one.ok(&["status", "--wide", "--json"])).expect("JSON");
    assert_eq!(status["health"], "healthy");
    let used = status["usage"]["nodes"].as_array().expect("a list").clone();
    assert_eq!(used.iter().map(|node| &node["node"]).collect::<Vec<_>>(), ["one", "two"]);
    let number = |value: &Value| value.as_f64().expect("a number");
    for node in &used {
        assert!(number(&node["memory_bytes"]) > number(&node["memory_available_bytes"]), "{node}");
        assert!(number(&node["disk_bytes"]) >= number(&node["disk_available_bytes"]), "{node}");
    }
    let instances: Vec<&Value> = used.iter().flat_map(|node| node["instances"].as_array().expect("a list")).collect();
    assert_eq!(instances.len(), 5);
    for instance in instances {
        let is_busy = instance["id"].as_str().expect("a text").starts_with("busy");
        assert_eq!(number(&instance["cpu_percent"]) > 5.0, is_busy, "{instance}");
        assert!(number(&instance["memory_bytes"]) > 100_000.0, "{instance}");
        assert!(!is_busy || instance["processes"] == 2, "{instance}");
    }
    nodes.two.kill_agent();
    let shown = nodes.one.ok(&["status", "--wide"]);
    let line = shown.lines().find(|line| line.starts_with("  two ")).unwrap_or_else(|| panic!("{shown}"));
    assert!(line.contains("unknown: "), "{shown}");
    assert!(shown.lines().any(|line| line.starts_with("  one ") && line.contains(" of ")), "{shown}");
}

/// What cannot be had is named, with what to do; the rest comes all the same.
#[test]
fn logs_name_a_node_that_is_gone() {
    let mut nodes = Nodes::start(false);
    let (here, there) = (nodes.on("one"), nodes.on("two"));
    nodes.one.until_shown(&["logs", "web", "--grep", "line 9"], &there[1]);
    nodes.two.kill_agent();
    let output = nodes.one.run(&["logs", "web", "--grep", "line 9"]);
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(5), "{out}{err}");
    assert_eq!(out.lines().count(), 2, "{out}{err}");
    assert!(here.iter().all(|id| out.contains(&format!("{id} | line 9"))), "{out}");
    assert!(err.contains(&format!("the output of {} on node two is missing", there.join(", "))), "{err}");
    assert!(nodes.one.fails(5, &["logs", &there[0]]).contains("node two"));
}
