//! Groups of containers, with a real Docker for each test. They need root, for their network namespaces.

mod compose;
mod engine;
mod refusals;
mod settings;
mod two_hosts;
mod web;

use crate::support::hosts::Hosts;
use crate::support::{Cluster, instances, until};
use engine::Engine;
use serde_json::Value;

/// One host with Docker, the base image and an agent. The fields are dropped in this order.
struct Node {
    cluster: Cluster,
    engine: Engine,
    _hosts: Hosts,
}

impl Node {
    fn start() -> Node {
        let hosts = Hosts::make(1);
        let mut node =
            Node { cluster: Cluster::empty(), engine: Engine::new(&hosts, 1).with_base_image(), _hosts: hosts };
        node.start_agent();
        node
    }

    fn start_agent(&mut self) {
        self.engine.start_agent(&mut self.cluster, &["--node", "n1"]);
    }

    /// Applies a spec, and waits until all is healthy.
    fn apply(&self, spec: &str) {
        self.cluster.write("regrow.yaml", spec);
        self.cluster.ok(&["apply", "--wait", "60s"]);
    }

    /// The container of a group's first instance.
    fn container(&self, group: &str) -> String {
        until("it has a container", || Some(self.cluster.instances(group).first()?["container"].as_str()?.to_owned()))
    }

    /// Waits until all is healthy without this container.
    fn until_replaced(&self, container: &str) {
        self.cluster.until_status("it is replaced", |status| {
            status["health"] == "healthy" && !status.to_string().contains(container)
        });
    }
}

/// The containers of a group's healthy instances on a node, sorted.
fn containers(status: &Value, group: &str, node: &str) -> Vec<String> {
    let there = instances(status, group).into_iter().filter(|it| it["healthy"] == true && it["node"] == node);
    let mut ids: Vec<String> = there.filter_map(|it| it["container"].as_str().map(str::to_owned)).collect();
    ids.sort();
    ids
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

#[test]
fn a_group_runs_on_podman() {
    regrow_testing::needs!(crate::support::needs::SCRIPT, "podman", "busybox", "catatonit", "iptables");
    crate::support::script::run("docker/podman.sh", 1, &[], &[]);
}
