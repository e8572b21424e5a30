//! Regular backups of the store by the real binary: written, kept, restored; and what people see when they fail.

use crate::support::{Cluster, until};
use regrow_testing::needs;
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const SPEC: &str = "cluster: shop\nstore: {backup: {every: 1s, keep: 3, to: backups}}\n";

const AGENT: [&str; 5] = ["agent", "--node", "n1", "--etcd", "127.0.0.1:0"];

/// The regular backups of the only node.
fn backups(cluster: &Cluster) -> Option<Value> {
    let output = cluster.run(&["store", "status", "--json"]);
    let status: Value = serde_json::from_slice(&output.stdout).ok()?;
    status["backups"].get(0).cloned()
}

/// The names in the folder of backups, but for what is being written.
fn names(cluster: &Cluster) -> Vec<String> {
    let entries = std::fs::read_dir(cluster.path("backups")).expect("the folder of backups");
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| !name.ends_with(".part")).collect();
    names.sort();
    names
}

fn events(cluster: &Cluster, kind: &str) -> usize {
    cluster.ok(&["events"]).lines().filter(|line| line.contains(kind)).count()
}

/// A file is where the folder is to be: the reason is shown until it is gone. Then the newest three backups are kept, other
/// files stay, and a backup has the keys.
#[test]
fn backups_are_written_and_kept() {
    let mut cluster = Cluster::with_spec(SPEC);
    cluster.write("backups", "in the way");
    cluster.start_and_wait(&AGENT);
    cluster.ok(&["kv", "put", "color", "green"]);
    cluster.ok(&["apply"]);

    let reason = format!("cannot create the folder {}", cluster.path("backups").display());
    let shown = cluster.until_shown(&["status"], "node/n1  store backup: failing for");
    assert!(shown.contains(&reason), "{shown}");
    assert!(cluster.ok(&["explain", "cluster/shop"]).contains(&reason));
    assert!(cluster.ok(&["store", "status"]).contains(&reason));
    until("it is tried again", || backups(&cluster).filter(|found| found["failure"]["count"].as_u64() > Some(1)));

    std::fs::remove_file(cluster.path("backups")).expect("removed");
    let works = |found: &Value| found["failure"].is_null() && found["newest"]["bytes"].as_u64() > Some(0);
    let first = until("there is a backup", || backups(&cluster).filter(works));
    assert!(!cluster.ok(&["status"]).contains("store backup"));
    assert_eq!([events(&cluster, "backup-failed"), events(&cluster, "backup-recovered")], [1, 1]);

    let others = ["regrow-2020-01-01T00-00-00Z.shop.n2.db", "regrow-2020-01-01T00-00-00Z.other.n1.db", "mine.db"];
    others.iter().for_each(|name| cluster.write(&format!("backups/{name}"), "not Regrow's, or another node's"));
    let first = std::path::PathBuf::from(first["newest"]["file"].as_str().expect("a path"));
    until("the first backup is deleted", || (!first.exists()).then_some(()));
    // One may have been written, and the oldest not deleted yet.
    until("three are kept", || (names(&cluster).len() == 3 + others.len()).then_some(()));
    assert!(others.iter().all(|name| cluster.path("backups").join(name).exists()));

    cluster.kill_agent();
    let newest = names(&cluster).into_iter().rfind(|name| name.ends_with(".shop.n1.db")).expect("a backup");
    let mode = |path: &str| std::fs::metadata(cluster.path(path)).expect("it is there").permissions().mode() & 0o777;
    let newest = format!("backups/{newest}");
    assert_eq!([mode("backups"), mode(&newest)], [0o700, 0o600]);
    cluster.ok(&["store", "restore", &newest, "--data", "restored"]);
    cluster.start(&[&AGENT[..], &["--data", "restored"]].concat());
    cluster.until_shown(&["kv", "get", "color", "--data", "restored"], "green");
}

/// The disk is full, and then larger.
#[test]
fn a_full_disk_is_told() {
    needs!(Root);
    let mut cluster = Cluster::with_spec(SPEC);
    std::fs::create_dir(cluster.path("backups")).expect("a folder");
    // What is mounted there, nobody else sees, and it goes with the agent.
    let mut command = Command::new("unshare");
    let mount = "mount -t tmpfs -o size=8k none backups && exec \"$0\" \"$@\"";
    command.args(["--mount", "sh", "-c", mount, crate::support::program()]);
    cluster.start_by(command, &AGENT);
    until("the agent answers", || cluster.try_status());
    cluster.ok(&["apply"]);
    cluster.until_shown(&["status"], "No space left on device");
    let agent = cluster.agent_pid().to_string();
    let remount = ["--target", &agent, "--mount", "mount", "-o", "remount,size=16m"];
    let remounted = Command::new("nsenter").args(remount).arg(cluster.path("backups")).status();
    assert!(remounted.expect("nsenter runs").success());
    until("there is a backup", || backups(&cluster).filter(|found| found["failure"].is_null()));
}

mod long {
    use super::*;

    /// The store is restored on another node. Then the first one comes back with the old store: both clusters run, and both
    /// say so.
    #[test]
    fn an_old_store_is_noticed() {
        let (mut first, mut second) = (Cluster::with_spec("cluster: shop\n"), Cluster::empty());
        let mut address = || format!("127.0.0.1:{}", first.ports.one());
        let (etcd, gossip, other_gossip) = (address(), address(), address());
        let hosting = ["agent", "--node", "n1", "--etcd", &etcd, "--gossip", &gossip];
        first.start_and_wait(&hosting);
        first.ok(&["apply"]);
        second.start(&["agent", "--node", "n2", "--store", &format!("http://{etcd}"), "--gossip", &other_gossip]);
        let is_member = |status: &Value| status["members"].as_array().is_some_and(|members| members.len() == 2);
        first.until_status("both are members", is_member);
        let backup = second.path("backup.db").display().to_string();
        first.ok(&["store", "snapshot", &backup]);

        first.kill_agent();
        second.kill_agent();
        second.ok(&["store", "restore", "backup.db", "--data", "data"]);
        second.start_and_wait(&["agent", "--node", "n2", "--etcd", "127.0.0.1:0", "--gossip", &other_gossip]);
        first.start(&hosting);
        let notice = |node: &str| format!("node/{node}  running, but it does not use this store");
        first.until_shown(&["status"], &notice("n2"));
        second.until_shown(&["status"], &notice("n1"));
        assert!(first.ok(&["explain", "cluster/shop"]).contains("n2: running, but it does not use this store"));
        until("the log warns", || first.log().contains("stop the agents that use the old one").then_some(()));
    }
}
