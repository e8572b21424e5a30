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

#[test]
fn requests_of_a_reader_take_bounded_memory() {
    needs!("python3");
    let mut cluster = Cluster::with_spec(SPEC);
    cluster.ok(&["init", "--node", "n1", "--address", "127.0.0.1"]);
    let [http, etcd] = [(); 2].map(|()| format!("127.0.0.1:{}", cluster.ports.one()));
    cluster.start(&["up", "--node", "n1", "--http", &http, "--etcd", &etcd]);
    cluster.until_healthy();
    let token = cluster.ok(&["token", "create", "reader", "--role", "reader"]);

    let mut reader = Command::new("python3");
    reader.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/expensive.py")).args([&http, &etcd]);
    reader.args([cluster.path("data/keys/ca.pem"), cluster.path("stop")]).env("TOKEN", token.trim());
    reader.env("CLIENTS", if regrow_testing::full() { "8" } else { "1" });
    let mut reader = reader.stdout(Stdio::piped()).spawn().expect("python runs");
    let mut lines = BufReader::new(reader.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("begun"));
    let before = cluster.pids("victim");
    signal(u32::try_from(before[0].1).expect("a pid"), "KILL");
    until("the instance runs again", || Some(cluster.pids("victim")).filter(|now| !now.is_empty() && *now != before));
    cluster.write("stop", "");

    let statuses: Value = serde_json::from_str(&lines.next().expect("a report")).expect("JSON");
    assert!(reader.wait().expect("it ends").success());
    for (request, found) in statuses.as_object().expect("a map") {
        let expected: &[&str] = match request.as_str() {
            "too large a body" => &["413", "closed"],
            "repeated ranges" => &["403"],
            "tree" => &["404"],
            "largest body" | "many values" | "wrong spec" => &["400"],
            repeated if repeated.starts_with("repeated") => &["400"],
            _ => &["200"],
        };
        assert!(
            found.as_object().expect("counts").keys().all(|it| expected.contains(&it.as_str())),
            "{request}: {found}"
        );
    }
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.agent_pid())).expect("the agent runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
    let peak: u64 = peak.expect("the kernel tells it");
    eprintln!("the agent took up to {} MB", peak * 1_024 / 1_000_000);
    assert!(peak < MEMORY_KIB_MAX, "{peak} KiB");
}
