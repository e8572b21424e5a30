//! `regrow store replicate` on four hosts (network namespaces): the store moves from n1 to three members while it is written to
//! and requests go through HAProxy. Then each host with a member is killed in turn (only one without `REGROW_FULL=1`), and one
//! is replaced for good. No acknowledged write is lost, no request fails, and the status is right throughout.

use crate::support::hosts::{Hosts, write_shop};
use crate::support::needs::{NAMESPACES, WEB};
use crate::support::{Cluster, instances, signal, until};
use regrow_testing::{full, needs};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const HOSTS: u8 = 4;

struct Fleet {
    hosts: Hosts,
    site: PathBuf,
    agents: Vec<Cluster>,
    folder: tempfile::TempDir,
    /// Of every agent.
    flags: &'static [&'static str],
}

fn fleet(flags: &'static [&'static str]) -> Fleet {
    let hosts = Hosts::make(HOSTS);
    let folder = tempfile::tempdir().expect("a folder");
    let site = folder.path().join("site");
    let agents: Vec<Cluster> = (1..=HOSTS).map(|_| Cluster::empty()).collect();
    write_shop(&site, 4, &agents);
    for (agent, host) in agents.iter().zip(1..) {
        let (node, address) = (format!("n{host}"), Hosts::address(host));
        if host == 1 {
            agent.ok(&["init", "--node", &node, "--address", &address]);
            continue;
        }
        agents[0].ok(&["key", "node", &node, "--address", &address]);
        std::fs::create_dir_all(agent.path("data")).expect("a folder");
        std::fs::rename(agents[0].path(&format!("{node}-keys")), agent.path("data/keys")).expect("moved");
    }
    let mut fleet = Fleet { hosts, site, agents, folder, flags };
    (1..=HOSTS).for_each(|host| fleet.start(host));
    for host in 1..=HOSTS {
        until("its agent answers", || fleet.agent(host).try_status());
    }
    fleet
}

impl Fleet {
    fn start(&mut self, host: u8) {
        let at = Hosts::address(host);
        let (node, gossip, etcd) = (format!("n{host}"), format!("{at}:7946"), format!("{at}:2379"));
        let mut words = vec!["agent", "--node", &node, "--gossip", &gossip, "--address", &at, "--etcd", &etcd];
        words.extend(self.flags);
        if host > 1 {
            words.extend(["--store", "https://10.77.0.1:2379"]);
        }
        let agent = &mut self.agents[usize::from(host) - 1];
        agent.start_with_site(&self.hosts, host, &self.site, &words);
    }

    fn agent(&self, host: u8) -> &Cluster {
        &self.agents[usize::from(host) - 1]
    }

    /// The power of a host fails.
    fn kill(&mut self, host: u8) {
        let output = Command::new("ip").args(["netns", "pids", &self.hosts.name(host)]).output().expect("ip runs");
        let pids = String::from_utf8_lossy(&output.stdout).into_owned();
        pids.split_whitespace().filter_map(|pid| pid.parse().ok()).for_each(|pid| signal(pid, "KILL"));
        self.agents[usize::from(host) - 1].agent_is_gone();
    }

    /// Runs a command on host 4, where no member is lost.
    fn run(&self, words: &[&str]) -> String {
        let (out, error) = self.output(words);
        out + &error
    }

    fn output(&self, words: &[&str]) -> (String, String) {
        let mut command = self.hosts.command(4, crate::support::program());
        let output = command.args(words).env("REGROW_DATA", self.agent(4).path("data")).output().expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (out, error) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.code() != Some(2), "{words:?}: {error}");
        (out, error)
    }

    /// Waits until all members answer, and so many of them may fail.
    fn can_lose(&self, losses: u64, after: &str) -> Value {
        until(&format!("{after}: {losses} members may fail"), || {
            let status: Value = serde_json::from_str(&self.output(&["store", "status", "--json"]).0).ok()?;
            (status["can_lose"] == losses).then_some(status)
        })
    }

    /// Waits until all nodes serve.
    fn is_whole(&self, nodes: usize, after: &str) {
        self.agent(4).until_status(&format!("{after}: all is whole"), |status| {
            let serve = instances(status, "web").iter().filter(|one| one["healthy"] == true).count();
            status["nodes"].as_array().map_or(0, Vec::len) == nodes
                && status["health"] == "healthy"
                && status["store_outage"].is_null()
                && (serve, instances(status, "proxy").len()) == (4, nodes)
        });
    }

    /// A program of `tests/python` on host 4 that runs until [`end`].
    fn spawn(&self, script: &str, words: &[&str]) -> Child {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python").join(script);
        let mut command = self.hosts.command(4, "python3");
        command.arg(script).args(words).stdout(Stdio::piped()).spawn().expect("python runs")
    }
}

mod long {
    use super::*;

    #[test]
    fn each_node_with_a_member_may_fail() {
        needs!(NAMESPACES, WEB, "etcd");
        let mut fleet = fleet(&[]);
        let output = fleet.agent(1).command(&["apply"]).current_dir(&fleet.site).output().expect("it runs");
        assert!(output.status.success(), "{}{}", String::from_utf8_lossy(&output.stderr), fleet.agent(1).log());
        fleet.is_whole(4, "the start");

        let stop = fleet.folder.path().join("stop").to_string_lossy().into_owned();
        let requests = fleet.spawn("steady.py", &["http://127.0.0.1:8080/", &stop]);
        let keys = fleet.agent(4).path("data/keys").to_string_lossy().into_owned();
        let urls: Vec<String> = (1..=HOSTS).map(|host| format!("https://{}:2379", Hosts::address(host))).collect();
        let mut words = vec![keys.as_str(), stop.as_str()];
        words.extend(urls.iter().map(String::as_str));
        let writes = fleet.spawn("counter.py", &words);

        let said = fleet.run(&["store", "replicate", "--members", "3"]);
        assert!(said.contains("It survives the loss of 1 node"), "{said}{}", fleet.agent(1).log());
        fleet.can_lose(1, "it was replicated");
        for host in 1..=if full() { 3 } else { 1 } {
            fleet.kill(host);
            let status = fleet.can_lose(0, "a node is killed");
            assert_eq!(status["members"].as_array().map_or(0, Vec::len), 3, "{status}");
            fleet.is_whole(3, "a node is killed");
            let line = format!("node/n{host}  store member has failed with its node");
            fleet.agent(4).until_shown(&["status"], &line);
            fleet.start(host);
            fleet.can_lose(1, "a node is back");
            fleet.is_whole(4, "a node is back");
        }

        fleet.kill(2);
        until("its failure is noticed", || {
            fleet.run(&["serf", "members", "--status", "failed"]).contains("n2").then_some(())
        });
        // An order in the moment in which etcd elects another leader is refused, and given again.
        let removed = || fleet.run(&["node", "remove", "n2"]).contains("Node n2 has left the cluster").then_some(());
        until("n2 is removed", removed);
        let status = until("n4 has a member in place of n2", || {
            let status = fleet.can_lose(1, "a node was removed");
            let members = status["members"].as_array()?;
            members.iter().any(|member| member["name"] == "n4-4").then_some(status.clone())
        });
        assert_eq!(status["members"].as_array().map_or(0, Vec::len), 3, "{status}");
        fleet.is_whole(3, "a node was replaced");

        let is_enough =
            |key| fleet.output(&["kv", "get", &format!("load/{key}")]).0.trim().parse().is_ok_and(|it: u64| it > 101);
        until("each key was written often", || (0..4).all(is_enough).then_some(()));
        std::fs::write(&stop, "").expect("written");
        let text =
            |child: Child| String::from_utf8_lossy(&child.wait_with_output().expect("it ends").stdout).into_owned();
        let (requests, writes) = (text(requests), text(writes));
        assert!(requests.lines().count() == 1, "requests failed: {requests}");
        let acknowledged: Vec<u64> = serde_json::from_str(&writes).expect("a list");
        for (key, acknowledged) in acknowledged.into_iter().enumerate() {
            let stored: u64 = fleet.output(&["kv", "get", &format!("load/{key}")]).0.trim().parse().expect("a number");
            // A write without an answer may be there.
            assert!(
                acknowledged > 100 && (stored == acknowledged || stored == acknowledged + 1),
                "{key}: {stored}, {writes}"
            );
        }
        // The node that was replaced comes back without its member.
        fleet.start(2);
        fleet.is_whole(4, "the replaced node is back");
        until("its old member is given up", || (!fleet.agent(2).path("data/etcd/member.json").exists()).then_some(()));
        fleet.can_lose(1, "the end");
    }

    /// etcd's alarm outlasts its cause, and keeps out an agent that starts.
    #[test]
    fn a_full_store_takes_writes_again_when_keys_are_deleted() {
        needs!(NAMESPACES, "etcd");
        let mut fleet = fleet(&["--quota-backend-bytes", "4MiB"]);
        fleet.run(&["store", "replicate", "--members", "3"]);
        fleet.can_lose(1, "it was replicated");
        let value = "x".repeat(120_000);
        let put = |key| fleet.output(&["kv", "put", &format!("big/{key}"), &value]).1;
        let refusal = (0..200).map(put).find(|error| error.starts_with("regrow:")).expect("the store fills");
        assert!(refusal.contains("exceed the store's quota"), "{refusal}");

        fleet.agents[2].kill_agent();
        fleet.start(3);
        fleet.run(&["kv", "del", "big/", "--prefix"]);
        until("a write succeeds", || {
            fleet.run(&["kv", "put", "small", "yes"]);
            (fleet.output(&["kv", "get", "small"]).0.trim() == "yes").then_some(())
        });
        until("the agent is back", || fleet.agent(3).try_status());
    }
}
