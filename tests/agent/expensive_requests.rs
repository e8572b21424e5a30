//! What a reader asks for neither ends the agent nor keeps it from its repairs. `bench/readers.py` has the times.

use crate::support::{Cluster, signal, until};
use regrow_testing::needs;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

const MEMORY_KIB_MAX: u64 = 300 * 1_000 * 1_000 / 1_024;

const SPEC: &str = "cluster: shop
groups:
  talker: {command: [sh, -c, 'seq -f \"line %0300g\" 150000; exec sleep 3000']}
  victim: {command: [sleep, '3000']}
";

/// An agent, and a script of `tests/python` as a reader of it.
fn agent_and_reader(script: &str) -> (Cluster, Command) {
    let mut cluster = Cluster::with_spec(SPEC);
    cluster.ok(&["init", "--node", "n1", "--address", "127.0.0.1"]);
    let [http, etcd] = [(); 2].map(|()| format!("127.0.0.1:{}", cluster.ports.one()));
    cluster.start(&["up", "--node", "n1", "--http", &http, "--etcd", &etcd]);
    cluster.until_healthy();
    let token = cluster.ok(&["token", "create", "reader", "--role", "reader"]);

    let mut reader = Command::new("python3");
    reader.arg(format!("{}/python/{script}", env!("CARGO_MANIFEST_DIR"))).args([&http, &etcd]);
    reader.arg(cluster.path("data/keys/ca.pem")).env("TOKEN", token.trim()).stdout(Stdio::piped());
    (cluster, reader)
}

#[test]
fn answers_that_a_reader_leaves_unread_take_bounded_memory() {
    needs!("python3");
    let (cluster, mut reader) = agent_and_reader("unread.py");
    let keys: Vec<String> = (0..8).map(|number| format!("/large/{number}")).collect();
    for key in &keys {
        cluster.ok(&["kv", "put", key, &"x".repeat(120_000)]);
    }
    let mut reader = reader.stdin(Stdio::piped()).spawn().expect("python runs");
    let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("sent"));
    let mut earlier = 0;
    until("the agent has answered what it will", || {
        assert!(cluster.ok(&["kv", "get", &keys[0]]).len() >= 120_000, "other callers are answered");
        let peak = peak_kib(&cluster);
        (std::mem::replace(&mut earlier, peak) == peak).then_some(())
    });

    drop(reader.stdin.take());
    assert_eq!(lines.next(), Some(keys.join(" ")), "a watch that had to wait loses nothing");
    assert!(reader.wait().expect("it ends").success());
    assert_bounded_memory(&cluster);
}

fn peak_kib(cluster: &Cluster) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.agent_pid())).expect("the agent runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
    peak.expect("the kernel tells it")
}

fn assert_bounded_memory(cluster: &Cluster) {
    let peak = peak_kib(cluster);
    eprintln!("the agent took up to {} MB", peak * 1_024 / 1_000_000);
    assert!(peak < MEMORY_KIB_MAX, "{peak} KiB");
}

mod long {
    use super::*;

    #[test]
    fn requests_of_a_reader_take_bounded_memory() {
        needs!("python3");
        let (cluster, mut reader) = agent_and_reader("expensive.py");
        reader.arg(cluster.path("stop")).env("CLIENTS", if regrow_testing::full() { "8" } else { "1" });
        let mut reader = reader.spawn().expect("python runs");
        let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
        assert_eq!(lines.next().as_deref(), Some("begun"));
        let before = cluster.pids("victim");
        signal(u32::try_from(before[0].1).expect("a pid"), "KILL");
        until("the instance runs again", || {
            Some(cluster.pids("victim")).filter(|now| !now.is_empty() && *now != before)
        });
        cluster.write("stop", "");

        let statuses: Value = serde_json::from_str(&lines.next().expect("a report")).expect("JSON");
        assert!(reader.wait().expect("it ends").success());
        for (request, found) in statuses.as_object().expect("a map") {
            let expected: &[&str] = match request.as_str() {
                "too large a body" => &["413", "closed"],
                "repeated ranges" => &["403"],
                "tree" => &["404"],
                "many values" => &["413"],
                "largest body" | "many values in a plan" | "wrong spec" => &["400"],
                repeated if repeated.starts_with("repeated") => &["400"],
                _ => &["200"],
            };
            assert_ne!(*found, serde_json::json!({}), "{request} was never sent");
            assert!(
                found.as_object().expect("counts").keys().all(|it| expected.contains(&it.as_str())),
                "{request}: {found}"
            );
        }
        assert_bounded_memory(&cluster);
    }
}
