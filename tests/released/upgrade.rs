//! Three nodes of the last release are upgraded one by one, while requests go through each one's HAProxy and keys are written.
//! Then the cluster gets its first worker.

use super::{FOURTH, build, set_secret};
use crate::support::hosts::{Hosts, shop, write_shop};
use crate::support::needs::{DOCKER, NAMESPACES, SCRIPT, SSHD, WEB};
use crate::support::{Cluster, instances, script, until};
use regrow_testing::needs;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const HOSTS: [u8; 3] = [1, 2, 3];
const WORKER: u8 = 4;
const PORT: &str = "port: 8080";
/// Only this release knows the key, and asks for it when the last node is upgraded.
const PUBLIC_PORT: &str = "port: 8080\n    public: true";

/// More groups for the shop, and a job. `VERSION` changes with each upgrade.
const MORE: &str = r#"  db:
    user: root
    data: [db]
    environment: {PASSWORD: {secret: db}}
    command: [sh, -c, 'echo "$PASSWORD" >> db/rows; echo begun; exec sleep 3000']
  worker: {size: 3, user: root, command: [sh, -c, "exec sleep 3000", VERSION]}
jobs:
  hello: {exec: {command: [echo, hello]}}
templates:
"#;

/// Writes keys with the program `$0` until the file `$1` is there, and prints those that were acknowledged.
const WRITER: &str = r#"for n in $(seq 9999); do [ -e "$1" ] && break; "$0" kv put load/$n $n >/dev/null 2>&1 && echo load/$n; sleep 0.05; done"#;

struct Fleet {
    hosts: Hosts,
    site: PathBuf,
    agents: Vec<Cluster>,
}

impl Fleet {
    fn agent(&mut self, host: u8) -> &mut Cluster {
        &mut self.agents[usize::from(host) - 1]
    }

    fn start(&mut self, host: u8) {
        let at = Hosts::address(host);
        let (node, [gossip, etcd, http]) = (format!("n{host}"), [7946, 2379, 8500].map(|port| format!("{at}:{port}")));
        let key = self.agents[0].path("master.key").display().to_string();
        let mut words = vec!["agent", "--node", &node, "--address", &at, "--master-key", &key];
        words.extend(["--etcd", &etcd, "--http", &http]);
        match host {
            1 => words.extend(["--gossip", &gossip]),
            WORKER => words.extend(["--control", "https://10.77.0.2:8500"]),
            _ => words.extend(["--gossip", &gossip, "--store", "https://10.77.0.1:2379"]),
        }
        let agent = &mut self.agents[usize::from(host) - 1];
        agent.start_with_site(&self.hosts, host, &self.site, &words);
        agent.until_status("it has the store", |status| status["store_outage"].is_null());
    }

    /// The command line of a host's own release, on that host.
    fn command(&self, host: u8, words: &[&str]) -> Command {
        let agent = &self.agents[usize::from(host) - 1];
        let mut command = self.hosts.command(host, &agent.program.to_string_lossy());
        command.args(words).env("REGROW_DATA", agent.path("data")).current_dir(&self.site);
        command
    }

    fn ok(&self, host: u8, words: &[&str]) -> String {
        let output = self.command(host, words).output().expect("it runs");
        assert!(output.status.success(), "{words:?} on n{host}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// `proxy_port`: the lines about the port of the group `proxy`.
    fn apply(&self, host: u8, version: &str, proxy_port: &str) {
        let spec = shop(3).replace("templates:\n", &MORE.replace("VERSION", version));
        let spec = spec.replace("    command: [python3", "    user: root\n    command: [python3");
        let spec = spec.replace(PORT, proxy_port);
        std::fs::write(self.site.join("regrow.yaml"), spec).expect("written");
        self.ok(host, &["apply", "--wait", "120s"]);
    }

    /// The processes of all groups whose spec does not change.
    fn pids(&mut self, host: u8) -> Vec<(String, u64, u64)> {
        self.agent(host).until_status("all nodes serve", |status| {
            status["health"] == "healthy" && instances(status, "proxy").len() == HOSTS.len()
        });
        ["web", "proxy", "db"].iter().flat_map(|group| self.agent(host).pids(group)).collect()
    }
}

fn fleet(program: &Path, site: PathBuf) -> Fleet {
    let mut agents = Vec::from(HOSTS.map(|_| Cluster::empty()));
    agents.iter_mut().for_each(|agent| agent.program = program.to_owned());
    agents.push(Cluster::empty());
    write_shop(&site, 3, &agents);
    agents[0].ok(&["init", "--node", "n1", "--address", &Hosts::address(1)]);
    agents[0].ok(&["secret", "new-key", "master.key"]);
    for (agent, host) in agents.iter().zip(HOSTS).skip(1) {
        agents[0].ok(&["key", "node", &format!("n{host}"), "--address", &Hosts::address(host)]);
        std::fs::create_dir(agent.path("data")).expect("a folder");
        std::fs::rename(agents[0].path(&format!("n{host}-keys")), agent.path("data/keys")).expect("moved");
    }
    let mut fleet = Fleet { hosts: Hosts::make(WORKER), site, agents };
    HOSTS.into_iter().for_each(|host| fleet.start(host));
    fleet
}

mod long {
    use super::*;

    #[test]
    fn with_apps_from_the_last_release() {
        needs!(SCRIPT, DOCKER, "git", "haproxy", "wrk");
        script::run("released/apps_upgrade.sh", 5, &[], &[("OLD", build(FOURTH).as_ref())]);
    }

    #[test]
    fn over_ssh_from_the_last_release() {
        needs!(SCRIPT, SSHD, "busybox", "etcd", "haproxy", "strip", "sudo");
        script::run("released/ssh_upgrade.sh", 3, &[], &[("OLD", build(FOURTH).as_ref())]);
    }

    #[test]
    fn from_the_last_release() {
        needs!(NAMESPACES, WEB, "curl", "git");
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let old = build(FOURTH);
        let folder = tempfile::tempdir().expect("a folder");
        let mut fleet = fleet(Path::new(&old), folder.path().join("site"));
        set_secret(fleet.command(1, &["secret", "set", "db"]), "swordfish");
        fleet.apply(1, "v0", PORT);
        fleet.ok(2, &["job", "run", "hello"]);
        fleet.ok(3, &["token", "create", "ci", "--role", "reader"]);
        let (pids, tokens) = (fleet.pids(1), fleet.ok(1, &["token", "ls", "--json"]));
        assert_eq!(pids.len(), 7);

        let stop = folder.path().join("stop").display().to_string();
        let client = |host, script: &str, words: &[&str]| {
            let mut python = fleet.hosts.command(host, "python3");
            python.arg(repository.join("tests/python").join(script)).args(words).arg(&stop);
            python.stdout(Stdio::piped()).spawn().expect("python runs")
        };
        let requests = HOSTS.map(|host| client(host, "steady.py", &["http://127.0.0.1:8080/"]));
        let mut writer = fleet.hosts.command(3, "sh");
        writer.args(["-c", WRITER, &old, &stop]).env("REGROW_DATA", fleet.agent(3).path("data"));
        let writer = writer.stdout(Stdio::piped()).spawn().expect("sh runs");

        // The node with the store is neither the first nor the last, so that each release is a client of the other.
        for (host, next, proxy_port) in [(2, 3, PORT), (1, 2, PORT), (3, 1, PUBLIC_PORT)] {
            fleet.agent(host).signal_agent("TERM");
            assert_eq!(fleet.agent(host).agent_ends(), 0);
            fleet.agent(host).program = crate::support::program().into();
            fleet.start(host);
            until("all have the store", || {
                HOSTS.iter().all(|it| fleet.agent(*it).status()["store_outage"].is_null()).then_some(())
            });
            fleet.apply(next, &format!("v{host}"), proxy_port);
            for asked in HOSTS {
                assert_eq!(fleet.pids(asked), pids, "after the upgrade of n{host}, on n{asked}");
            }
            fleet.ok(host, &["token", "create", &format!("of-n{host}"), "--role", "reader", "--job", "hello"]);
        }

        let keys = fleet.agent(WORKER).path("data/keys").display().to_string();
        std::fs::create_dir(fleet.agent(WORKER).path("data")).expect("a folder");
        fleet.ok(1, &["key", "node", "n4", "--worker", "--address", &Hosts::address(WORKER), "--out", &keys]);
        fleet.start(WORKER);
        fleet.ok(2, &["group", "scale", "web", "4"]);
        fleet.agent(3).until_status("the worker serves", |status| {
            let is_there =
                |group| instances(status, group).iter().any(|it| it["node"] == "n4" && it["healthy"] == true);
            status["health"] == "healthy" && is_there("web") && is_there("proxy")
        });
        let through_worker =
            fleet.hosts.command(WORKER, "curl").args(["-fsS", "--noproxy", "*", "http://127.0.0.1:8080/"]).output();
        assert!(through_worker.as_ref().is_ok_and(|it| it.status.success()), "{through_worker:?}");

        std::fs::write(&stop, "").expect("written");
        for client in requests {
            let report = String::from_utf8(client.wait_with_output().expect("it ends").stdout).expect("UTF-8");
            eprintln!("requests: {report}");
            assert!(report.trim().parse().is_ok_and(|good: u32| good > 100), "requests have failed: {report}");
        }
        let written = String::from_utf8(writer.wait_with_output().expect("it ends").stdout).expect("UTF-8");
        let stored = fleet.ok(2, &["kv", "ls", "load/", "--json"]);
        eprintln!("keys: {}", written.lines().count());
        assert!(
            written.lines().count() > 20 && written.lines().all(|key| stored.contains(&format!("\"{key}\""))),
            "{stored}"
        );
        let rows = fleet.agents.iter().filter_map(|agent| std::fs::read_to_string(agent.path("site/db/rows")).ok());
        assert_eq!(Vec::from_iter(rows), ["swordfish\n"]);
        until("the data is adopted", || {
            let data: Value = serde_json::from_str(&fleet.ok(1, &["data", "ls", "--json"])).expect("JSON");
            (data[0]["id"].is_string() && data[0]["owners"][0] == "db-0").then_some(())
        });
        let runs: Value = serde_json::from_str(&fleet.ok(3, &["job", "runs", "hello", "--json"])).expect("JSON");
        assert!(fleet.ok(1, &["job", "logs", runs[0]["id"].as_str().expect("a run")]).contains("hello"));
        assert!(fleet.ok(2, &["logs", "db"]).contains("begun"));
        let (then, now): (Value, Value) = (
            serde_json::from_str(&tokens).expect("JSON"),
            serde_json::from_str(&fleet.ok(1, &["token", "ls", "--json"])).expect("JSON"),
        );
        assert!(then.as_array().expect("a list").iter().all(|token| now.as_array().expect("a list").contains(token)));
    }
}
