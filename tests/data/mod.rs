//! An instance starts only on its own, current data: after failures of its node or disk, and after edits of its spec.

use crate::support;
use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::{Cluster, signal, until};
use regrow_testing::needs;
use serde_json::Value;
use std::process::{Command, Stdio};

const SPEC: &str = r#"cluster: test
groups:
  db:
    command: [redis-server, --port, "${PORT}", --bind, "${ADDRESS}", --dir, redis, --appendonly, "yes", --appendfsync, always]
    port: PORTS
    data: [redis]
"#;

fn redis(port: u64, words: &[&str]) -> Option<String> {
    let mut command = Command::new("redis-cli");
    command.args(["-p", &port.to_string()]).args(words).stderr(Stdio::null());
    let output = command.output().expect("redis-cli runs");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The one instance.
fn db(cluster: &Cluster) -> Option<Value> {
    cluster.instances("db").into_iter().next()
}

#[test]
fn data_is_not_left_behind() {
    needs!("redis-cli", "redis-server");
    let (mut one, mut two) = (Cluster::with_spec(SPEC), Cluster::empty());
    let any = "127.0.0.1:0";
    one.start_and_wait(&["agent", "--node", "one", "--etcd", any, "--gossip", any]);
    let store = format!("http://{}", one.listener("etcd"));
    let words = ["agent", "--node", "two", "--store", &store, "--gossip", any];
    two.start_and_wait(&words);
    one.until_status("both are there", |status| status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 2));
    // The first node hosts the store: the data is to be on the other.
    one.edit("regrow.yaml", "    data: [redis]", "    data: [redis]\n    placement: {nodes: [two]}");
    one.ok(&["apply", "--wait", "60s"]);
    one.edit("regrow.yaml", "    placement: {nodes: [two]}", "");
    one.ok(&["apply", "--wait", "60s"]);
    let before = db(&one).expect("an instance");
    assert_eq!(before["node"], "two");
    let port = before["port"].as_u64().expect("a port");
    until("redis answers", || redis(port, &["set", "order", "4711"]).filter(|answer| answer == "OK"));

    let pid = before["pid"].as_u64().and_then(|pid| u32::try_from(pid).ok()).expect("a pid");
    two.signal_agent("KILL");
    signal(pid, "KILL");
    two.agent_is_gone();
    one.until_status("it waits for its node", |status| {
        let waiting = status["waiting"].as_array().cloned().unwrap_or_default();
        waiting.iter().any(|held| held["why"].as_str().is_some_and(|why| why.contains("its data is on two")))
    });
    assert_eq!(db(&one).expect("an instance")["node"], "two");

    two.start(&words);
    until("it has its data", || redis(port, &["get", "order"]).filter(|answer| answer == "4711"));
    let after = db(&one).expect("an instance");
    assert_eq!((&after["node"], &after["port"]), (&before["node"], &before["port"]));

    // It does not start without its folder. On another node it does, if an operator says so.
    std::fs::rename(one.path("redis"), one.path("unmounted")).expect("renamed");
    let pid = after["pid"].as_u64().and_then(|pid| u32::try_from(pid).ok()).expect("a pid");
    signal(pid, "KILL");
    one.until_status("it does not start without its data", |status| {
        let instance = support::instances(status, "db").into_iter().next().unwrap_or_default();
        instance["reason"].as_str().is_some_and(|why| why.contains("its data folder") && why.contains("is missing"))
    });
    one.fails(3, &["group", "move", "db-0", "--to", "one"]);
    one.ok(&["group", "move", "db-0", "--to", "one", "--yes"]);
    until("it starts without its data", || redis(port, &["get", "order"]).filter(String::is_empty));
    assert_eq!(db(&one).expect("an instance")["node"], "one");
}

/// A backup from before a group with data: its instance starts where the data is, not on the first free node.
#[test]
fn data_is_found_after_a_restore() {
    needs!(SCRIPT);
    support::script::run("data/restore.sh", 2, &[], &[]);
}

/// A machine is cloned with its data folder while the original runs.
#[test]
fn a_clone_does_not_become_the_node() {
    needs!(SCRIPT);
    support::script::run("data/clone.sh", 3, &[], &[]);
}

#[test]
fn only_the_right_disk_is_used() {
    needs!(SCRIPT);
    support::script::run("data/disks.sh", 1, &[], &[]);
}

#[test]
fn data_follows_edits_and_moves_on_a_worker() {
    needs!(SCRIPT);
    support::script::run("data/edits.sh", 2, &[], &[]);
}

#[test]
fn a_rollback_does_not_start_on_an_old_copy() {
    needs!(SCRIPT);
    support::script::run("data/copies.sh", 1, &[], &[]);
}

#[test]
fn volumes_have_an_identity() {
    needs!(SCRIPT, DOCKER);
    support::script::run("data/volumes.sh", 1, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn an_app_keeps_its_files_through_releases() {
        needs!(SCRIPT);
        support::script::run("data/releases.sh", 1, &[], &[]);
    }

    #[test]
    fn files_of_a_running_app_become_its_data() {
        needs!(SCRIPT, "git");
        support::script::run("data/late.sh", 2, &[], &[]);
    }

    #[test]
    fn galera_starts_again_from_its_newest_data() {
        needs!(SCRIPT, Package("galera-4"), Package("icinga2-ido-mysql"), "haproxy", "mariadbd", "rsync");
        support::script::run("data/galera.sh", 4, &[], &[]);
    }

    #[test]
    fn mysql_keeps_its_rotated_keys() {
        needs!(SCRIPT, Installed("mysql"), "fusermount", "gocryptfs", "mkfs.ext4");
        support::script::run("data/mysql.sh", 1, &["mysql"], &[]);
    }
}
