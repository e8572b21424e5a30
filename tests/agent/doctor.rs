//! `regrow doctor` on three hosts (network namespaces): a healthy cluster passes; a wrong clock, ports that are blocked
//! one way and an MTU black hole are each reported for the right node; the commands that it prints fix them.

use crate::support::hosts::Hosts;
use crate::support::needs::NAMESPACES;
use crate::support::{Cluster, healthy, instances, until};
use regrow_testing::needs;
use serde_json::Value;
use std::process::Command;

const SPEC: &str = "cluster: shop
services:
  db:
    checks: [{clock: 2s, interval: 200ms, timeout: 200ms}]
groups:
  db:
    service: db
    placement: {per_node: 1}
    command: [sleep, '600']
";

/// A problem that was reported.
#[derive(Debug)]
struct Problem {
    /// As `NODE: TEXT`.
    text: String,
    fix: String,
}

/// Starts an agent with encrypted gossip. It resolves names only from its own file, and the file `clock` sets its time.
fn start(hosts: &Hosts, host: u8) -> Cluster {
    let mut agent = Cluster::with_spec(SPEC);
    agent.write("clock", "+0");
    agent.write("hosts", "10.77.0.1 n1\n10.77.0.2 n2\n");
    agent.write("nsswitch.conf", "hosts: files\n");
    agent.write("gossip.key", "MDEyMzQ1Njc4OWFiY2RlZg==");
    let script = r#"chmod 600 gossip.key &&
        mount --bind hosts /etc/hosts && mount --bind nsswitch.conf /etc/nsswitch.conf &&
        LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1) exec "$0" "$@""#;
    let mut command = hosts.command(host, "sh");
    command.args(["-c", script, crate::support::program()]).env("FAKETIME_TIMESTAMP_FILE", agent.path("clock"));
    command.env("FAKETIME_NO_CACHE", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    let ip = Hosts::address(host);
    let store = if host == 1 { "--etcd 10.77.0.1:2379" } else { "--store http://10.77.0.1:2379 --join n1" };
    let flags = format!("--node n{host} --gossip {ip}:7946 --http {ip}:8500 --encrypt gossip.key --insecure {store}");
    agent.start_by(command, &["agent"].into_iter().chain(flags.split(' ')).collect::<Vec<_>>());
    until("the agent answers", || agent.try_status());
    agent
}

fn set_clock(agent: &Cluster, offset: &str) {
    agent.write("clock.new", offset);
    std::fs::rename(agent.path("clock.new"), agent.path("clock")).expect("renamed");
}

fn shell(hosts: &Hosts, host: u8, script: &str) -> String {
    let output = hosts.run(host, "sh", &["-c", script]);
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Runs `regrow doctor --json`, which must report exactly the problems that start with these texts.
fn expect_problems(mut doctor: Command, expected: &[&str]) -> Vec<Problem> {
    let output = doctor.arg("--json").output().expect("it runs");
    let reports: Vec<Value> = serde_json::from_slice(&output.stdout).expect("JSON");
    let string = |value: &Value| value.as_str().expect("a string").to_owned();
    let mut problems = Vec::new();
    for report in &reports {
        let findings = report["findings"].as_array().expect("a list").iter();
        problems.extend(findings.filter(|finding| finding["severity"] == "problem").map(|finding| Problem {
            text: format!("{}: {}", string(&report["node"]), string(&finding["text"])),
            fix: string(&finding["fix"]),
        }));
    }
    assert_eq!((output.status.code(), problems.len()), (Some(1), expected.len()), "{problems:#?}");
    for (problem, start) in problems.iter().zip(expected) {
        assert!(problem.text.starts_with(start), "expected {start:?} in {problems:#?}");
    }
    problems
}

#[test]
fn finds_faults_and_their_fixes() {
    needs!(NAMESPACES, "curl", "faketime", "iptables");
    let hosts = Hosts::make(3);
    let [n1, n2, n3] = [1, 2, 3].map(|host| start(&hosts, host));
    n1.ok(&["apply"]);
    n1.until_status("all checks pass", |status| healthy(status, "db") == 3);
    let is_sound = || {
        let report = n1.ok(&["doctor"]);
        (report.matches("to 2 peers").count() == 3).then_some(report)
    };
    let report = until("each node reaches both others", is_sound);
    assert!(report.contains("these node names do not resolve: n3"), "{report}");

    // Half a second more, so that any error of measurement leaves the whole seconds the same.
    set_clock(&n3, "+1900.5");
    n1.until_status("only the check on n3 fails", |status| {
        healthy(status, "db") == 2
            && instances(status, "db").iter().all(|instance| instance["healthy"] == (instance["node"] != "n3"))
    });
    until("n3 warns", || n3.log().contains("this node's clock is 1900.").then_some(()));
    let metrics = shell(&hosts, 3, "curl -sS --noproxy '*' http://10.77.0.3:8500/metrics");
    assert!(metrics.contains("\nregrow_clock_offset_seconds 1900."), "{metrics}");

    for (host, rule) in [
        (2, "-s 10.77.0.1 -p udp --dport 7946 -j DROP"),
        (1, "-s 10.77.0.3 -p udp --sport 7946 ! --dport 7946 -j DROP"),
        (3, "-s 10.77.0.2 -p tcp --dport 8500 -j REJECT"),
        (1, "-s 10.77.0.3 -p tcp --dport 8500 -j DROP"),
        (2, "-s 10.77.0.3 -m length --length 1401:65535 -j DROP"),
    ] {
        shell(&hosts, host, &format!("iptables -A INPUT {rule}"));
    }
    let problems = expect_problems(
        n1.command(&["doctor"]),
        &[
            "n1: UDP from n1 to n2 at 10.77.0.2:7946 (gossip) does not arrive",
            "n1: UDP from n1 to n3 at 10.77.0.3:7946 (gossip) arrives, but the replies from n3 to n1 are lost",
            "n2: TCP from n2 to n3 at 10.77.0.3:8500 (HTTP API) is refused",
            "n3: TCP from n3 to n1 at 10.77.0.1:8500 (HTTP API) fails: no answer",
            "n3: MTU: packets of 1500 bytes from n3 to n2 are lost; 1400 bytes arrive",
            "n3: the clock is 1900.",
        ],
    );
    expect_problems(
        n2.command(&["doctor", "--node", "n3"]),
        &["n3: cannot check it", "n3: TCP from n2 to n3 at 10.77.0.3:8500", "n3: the clock is 1900."],
    );

    // Every agent runs, and only the commands for the network stay inside a namespace.
    let fixes = problems.iter().filter_map(|problem| problem.fix.rsplit("if its agent already runs, then ").next());
    for (host, fix) in fixes.filter_map(|fix| fix.strip_prefix("on n")?.split_once(": ")) {
        let command = fix.split(';').next().filter(|command| command.starts_with("ip")).expect("ip or iptables");
        shell(&hosts, host.parse().expect("a number"), command);
    }
    // All hosts of a link need the same MTU.
    for host in [1, 2] {
        shell(&hosts, host, "ip link set eth0 mtu 1400");
    }
    set_clock(&n3, "+0");
    until("n3 logs the end of the skew", || n3.log().contains("agrees with the cluster again").then_some(()));
    until("each node reaches both others again", is_sound);
    assert!(![n1, n2].iter().any(|agent| agent.log().contains("; fix: timedatectl")), "only n3 is blamed");
}
