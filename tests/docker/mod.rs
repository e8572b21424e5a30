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

/// One host with Docker, the base image and the agent `n1`. The fields are dropped in this order.
struct Node {
    /// The agent `n1`, if it is a worker.
    worker: Option<Cluster>,
    /// The control node, which takes the commands.
    cluster: Cluster,
    engine: Engine,
    _hosts: Hosts,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Control,
    Worker,
}

impl Node {
    fn start() -> Node {
        Node::start_as(Role::Control)
    }

    fn start_as(role: Role) -> Node {
        let hosts = Hosts::make(1);
        let engine = Engine::new(&hosts, 1).with_base_image();
        let mut node = Node { worker: None, cluster: Cluster::empty(), engine, _hosts: hosts };
        if role == Role::Worker {
            node.start_control_node();
            node.worker = Some(Cluster::empty());
        }
        node.start_agent();
        node
    }

    /// It has no Docker, runs no instance, and renders templates into a folder `run` of its own.
    fn start_control_node(&mut self) {
        let mut command = self.engine.command(self.cluster.folder.path(), "unshare");
        let script = r#"mkdir run && mount -t tmpfs none run && DOCKER_HOST=unix://$PWD/none.sock exec "$0" "$@""#;
        command.args(["-m", "sh", "-c", script, crate::support::program()]);
        let flags = ["agent", "--node", "control", "--http", "127.0.0.1:8500", "--etcd", "127.0.0.1:2379"];
        self.cluster.start_by(command, &flags);
        until("the control node answers", || self.cluster.try_status());
        self.cluster.ok(&["node", "drain", "control"]);
    }

    fn start_agent(&mut self) {
        let of_worker =
            ["--node", "n1", "--control", "http://127.0.0.1:8500", "--http", "127.0.0.1:8501", "--dns", "off"];
        match &mut self.worker {
            Some(worker) => self.engine.start_agent(worker, &of_worker),
            None => self.engine.start_agent(&mut self.cluster, &["--node", "n1"]),
        }
    }

    /// The agent `n1`.
    fn agent(&self) -> &Cluster {
        self.worker.as_ref().unwrap_or(&self.cluster)
    }

    fn kill_agent(&mut self) {
        self.worker.as_mut().unwrap_or(&mut self.cluster).kill_agent();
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
