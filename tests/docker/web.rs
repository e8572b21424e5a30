//! `examples/docker` behind a real HAProxy, under load.

use super::engine::repository;
use super::{Node, Role, assert_has, containers};
use crate::support::needs::DOCKER;
use crate::support::{Load, guide, until};
use regrow_testing::needs;

/// The example with a second check, which fails when the container has a file `/sick`.
fn example(role: Role) -> Node {
    let node = Node::start_as(role);
    node.engine.build("shop-web:1", "");
    let examples = repository().join("examples");
    std::fs::copy(examples.join("template/haproxy.cfg.j2"), node.cluster.path("haproxy.cfg.j2")).expect("the example");
    let spec = std::fs::read_to_string(examples.join("docker/regrow.yaml")).expect("the example");
    let spec = spec.replace("../template/", "");
    let spec =
        spec.replace("timeout: 500ms}", "timeout: 1s}, {exec: [test, '!', -e, /sick], interval: 2s, timeout: 2s}");
    node.apply(
        &spec.replace("    size: 3\n", "    size: 3\n    grace: 5s\n    replace_failing: 2s\n    backoff: {max: 1s}\n"),
    );
    node
}

fn load(node: &Node) -> Load {
    Load::start_by(node.engine.command(node.cluster.folder.path(), "wrk"), 8080, 230)
}

fn assert_nothing_lost(load: Load) {
    let report = load.end();
    assert!(report.requests > 0 && report.refused == 0 && report.broken == 0, "{}", report.text);
}

/// Waits until the group has its size, and Docker has no other container. Returns them.
fn whole(node: &Node, size: usize) -> Vec<String> {
    let status = node.cluster.until_status("it has its size, and nothing is left over", |status| {
        let ours = containers(status, "web", "n1");
        status["health"] == "healthy" && ours.len() == size && ours == node.engine.containers()
    });
    containers(&status, "web", "n1")
}

/// Whatever is done to a container or to Docker, the group returns to its size, and the events say what happened.
fn fail_under_load(role: Role) {
    let mut node = example(role);
    let during_failures = load(&node);
    for (command, event) in [
        ("kill ID", "killed by SIGKILL"),
        ("stop ID", "exited with code 0 (stopped through Docker)"),
        ("pause ID", "its container is paused"),
        ("exec ID touch /sick", "exit code 1"),
    ] {
        let victim = node.container("web");
        node.engine.sh(&format!("docker {}", command.replace("ID", &victim)));
        node.until_replaced(&victim);
        whole(&node, 3);
        assert_has(&node.cluster.ok(&["events", "--object", "instance/web-0"]), event);
    }

    node.engine.stop();
    node.cluster.until_shown(&["status"], "Docker does not answer");
    node.engine.start(&["--live-restore", "--userland-proxy=false"]);
    let before = whole(&node, 3);
    assert!(during_failures.end().requests > 0);

    // With live-restore, containers serve while Docker is away, and an agent finds them without it.
    let load = load(&node);
    node.engine.stop();
    node.kill_agent();
    node.start_agent();
    assert_eq!(containers(&node.cluster.until_healthy(), "web", "n1"), before);
    assert_nothing_lost(load);
    node.engine.start(&["--live-restore", "--userland-proxy=false"]);
    assert_eq!(whole(&node, 3), before);
}

/// The commands of the guide print what it says.
#[test]
fn the_guide_is_true() {
    needs!(DOCKER);
    let node = Node::start();
    node.engine.build("shop-web:1", "");
    node.engine.build("shop-web:2", "RUN touch /two");
    guide::run("toolbox/containers.md", |shell| {
        shell.current_dir(node.cluster.folder.path());
        shell.env("REGROW_DATA", node.cluster.path("data")).env("DOCKER_HOST", node.engine.url());
    });
}

mod long {
    use super::*;

    /// Scaling, a new image, a broken image and a killed agent lose no request.
    #[test]
    fn planned_changes_under_load_lose_nothing() {
        needs!(DOCKER, "haproxy", "wrk");
        let mut node = example(Role::Control);
        node.engine.build("shop-web:2", "RUN touch /two");
        node.engine.build("shop-web:3", r#"CMD ["sh", "-c", "echo no database >&2; exit 3"]"#);
        let load = load(&node);
        for size in [5, 2] {
            node.cluster.ok(&["group", "scale", "web", &size.to_string(), "--wait", "60s"]);
            whole(&node, size);
        }
        node.cluster.edit("regrow.yaml", "shop-web:1", "shop-web:2");
        node.cluster.ok(&["apply", "--wait", "90s"]);
        whole(&node, 3);

        node.cluster.edit("regrow.yaml", "shop-web:2", "shop-web:3");
        assert_has(&node.cluster.fails(1, &["apply", "--wait", "90s"]), "exited with code 3");
        assert_has(&node.cluster.ok(&["logs", "web"]), "no database");
        node.cluster.edit("regrow.yaml", "shop-web:3", "shop-web:2");
        node.cluster.ok(&["apply", "--wait", "90s"]);
        let before = whole(&node, 3);
        for container in &before {
            node.engine.sh(&format!("docker exec {container} test -e /two"));
        }

        node.kill_agent();
        node.start_agent();
        assert_eq!(whole(&node, 3), before, "the containers are adopted");
        // Once more, in the middle of starts.
        node.cluster.ok(&["group", "scale", "web", "5"]);
        until("a container is created", || (node.engine.containers().len() > 3).then_some(()));
        node.kill_agent();
        node.start_agent();
        whole(&node, 5);
        assert_nothing_lost(load);

        node.cluster.ok(&["down"]);
        assert_eq!(node.engine.containers(), [""; 0]);
    }

    #[test]
    fn failures_under_load_are_repaired() {
        needs!(DOCKER, "haproxy", "wrk");
        fail_under_load(Role::Control);
    }

    #[test]
    fn failures_under_load_are_repaired_on_a_worker() {
        needs!(DOCKER, "haproxy", "wrk");
        fail_under_load(Role::Worker);
    }
}
