//! The long-running commands of `etcdctl` with API 3. Its other commands are in `v3.rs` and `snapshot.rs`.

use crate::support::etcd3::Agent;
use regrow_testing::needs;

/// `check perf` does its work through the door and cleans up behind it. Whether it finds the machine fast enough is not asked.
#[test]
#[ignore = "make soak: it takes a minute"]
fn check_perf() {
    needs!("etcdctl");
    let agent = Agent::start();
    let output = agent.run(&["check", "perf", "--load=s"]);
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(said.contains("Throughput") && said.contains("Slowest request"), "{said}");
    eprintln!("{}", said.rsplit('\r').next().unwrap_or(&said));
    assert_eq!(agent.ok(&["get", "--prefix", "/etcdctl-check-perf/", "--keys-only"]), "");
}
