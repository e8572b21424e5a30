//! What Docker or a registry refuses is named, and tried again with backoff.

use super::engine::BASE;
use super::{Node, Role, assert_has};
use crate::support::needs::DOCKER;
use crate::support::until;
use regrow_testing::needs;
use std::time::Instant;

/// With characters that the two alphabets of base64 write differently.
const PASSWORD: &str = "s3cret???>>>~~~";
const IMAGE: &str = "127.0.0.1:5000/web:1";

fn spec(image: &str, more: &str) -> String {
    format!(
        "cluster: shop\ngroups:\n  web: {{provider: docker, image: '{image}', init: true, command: [sleep, 999], {more}}}\n"
    )
}

/// Starts a real registry that wants the password. It ends with the host.
fn start_registry(node: &Node) {
    let config = "{version: 0.1, storage: {filesystem: {rootdirectory: registry}}, http: {addr: '127.0.0.1:5000'}, \
                  auth: {htpasswd: {realm: test, path: users}}}";
    std::fs::write(node.engine.path("registry.yml"), config).expect("written");
    std::fs::write(node.engine.path("users"), "deploy:$2b$04$7CRb.i9iZzAgXjEmrVDpNeLso8bpKD1AtVzXTHcMacTrFj1Argeuq\n")
        .expect("written");
    node.engine.sh("docker-registry serve registry.yml >registry.log 2>&1 &");
    let login = format!("echo '{PASSWORD}' | docker --config pusher login -u deploy --password-stdin 127.0.0.1:5000");
    until("the registry answers", || node.engine.try_sh(&login).ok());
}

/// Pushes a small image with a file `/version`, and leaves none on the node.
fn publish(node: &Node, version: u8) {
    node.engine.sh(&format!(
        "mkdir -p small/bin; cp /bin/busybox small/bin/sleep; echo {version} >small/version
         tar -cC small . | docker import - {IMAGE}; docker --config pusher push {IMAGE}; docker rmi {IMAGE}"
    ));
}

fn version(node: &Node) -> String {
    node.engine.sh(&format!("docker cp {}:/version - | tar -xO", node.container("web")))
}

/// A refused login, a missing image, a moved tag, a full disk, a deleted image.
fn pull_from_a_registry(role: Role) {
    let node = Node::start_as(role);
    let Node { cluster, engine, .. } = &node;
    start_registry(&node);
    publish(&node, 1);
    let login = "registry: {user: deploy, password: {file: password}}";
    cluster.write("password", "wrong");
    cluster.write("regrow.yaml", &spec(IMAGE, login));
    assert_has(&cluster.fails(3, &["apply"]), "the login in the group's `registry`");
    cluster.write("password", &format!("{PASSWORD}\r\n"));
    cluster.write("regrow.yaml", &spec("127.0.0.1:5000/web:9", login));
    assert_has(&cluster.fails(4, &["apply"]), "cannot find image 127.0.0.1:5000/web:9");
    assert!(cluster.instances("web").is_empty());
    node.apply(&spec(IMAGE, login));

    publish(&node, 2);
    node.apply(&spec(IMAGE, &format!("{login}, labels: {{team: shop}}")));
    assert_eq!(version(&node), "1", "a moved tag changes nothing");

    let (before, pulls, began) = (node.container("web"), engine.requests("/images/create"), Instant::now());
    engine.sh("mount -o remount,size=100m root; cat /dev/zero >root/filler || true");
    cluster.ok(&["group", "replace", "web", "--pull"]);
    cluster.until_shown(&["status"], "no space left on device");
    cluster.until_shown(&["doctor"], "only 0 MiB are free");
    assert_eq!(node.container("web"), before);
    engine.sh("rm root/filler");
    node.until_replaced(&before);
    assert_eq!(version(&node), "2");
    assert!((engine.requests("/images/create") - pulls) as u64 <= 1 + began.elapsed().as_secs() / 5);

    // The image is deleted behind the agent's back, and the password is wrong by now.
    cluster.write("password", "wrong");
    node.agent().signal_agent("STOP");
    engine.sh("docker rm -f $(docker ps -q); docker image prune -af");
    node.agent().signal_agent("CONT");
    cluster.until_shown(&["status"], "the login in the group's `registry`");
    cluster.write("password", PASSWORD);
    cluster.until_healthy();

    let (data, log) = (node.agent().path("data"), node.agent().path("agent.log"));
    assert_eq!(engine.sh(&format!("grep -rl s3cret {} {} || test $? = 1", data.display(), log.display())), "");
}

/// A port in use, and a stopped Docker. A first start that fails does not make the data count as lost.
fn take_a_port_and_stop_docker(role: Role) {
    let mut node = Node::start_as(role);
    let Node { cluster, engine, .. } = &mut node;
    engine.sh(&format!("docker run -d --name other -p 8080:80 -p 20000:80 {BASE} sleep 999"));
    cluster.write("regrow.yaml", &spec(BASE, "port: 80, host_port: 8080, volumes: ['data:/data']"));
    let began = Instant::now();
    cluster.ok(&["apply"]);
    cluster.until_shown(&["status"], "port 8080 of 127.0.0.1 is taken by pid");
    let incarnation = || cluster.instances("web")[0]["incarnation"].as_u64().expect("a number");
    until("it is tried again", || (incarnation() >= 4).then_some(()));
    assert!(incarnation() <= 4 + began.elapsed().as_secs());
    cluster.edit("regrow.yaml", "host_port: 8080, ", "");
    cluster.ok(&["apply", "--wait", "60s"]);
    assert_eq!(cluster.instances("web")[0]["port"], 20001, "of a range, the next port is taken");
    assert!(engine.requests("/v1.") >= engine.requests("/containers/"), "requests name their version");

    engine.sh("docker rm -f other");
    engine.stop();
    cluster.until_status("it waits", |status| {
        let web = &super::instances(status, "web")[0];
        web["state"] == "waiting" && web["reason"].to_string().contains("Docker does not answer")
    });
    let waiting = incarnation();
    cluster.until_shown(&["doctor"], "fix: systemctl restart docker");
    cluster.fails(1, &["doctor"]);
    engine.start(&[]);
    cluster.until_healthy();
    assert_eq!(incarnation(), waiting, "no start is tried without Docker");
    assert_eq!(engine.containers().len(), 1);
}

mod long {
    use super::*;

    #[test]
    fn images_of_a_registry() {
        needs!(DOCKER, "docker-registry");
        pull_from_a_registry(Role::Control);
    }

    #[test]
    fn images_of_a_registry_on_a_worker() {
        needs!(DOCKER, "docker-registry");
        pull_from_a_registry(Role::Worker);
    }

    #[test]
    fn a_port_in_use_and_a_stopped_docker() {
        needs!(DOCKER);
        take_a_port_and_stop_docker(Role::Control);
    }

    #[test]
    fn a_port_in_use_and_a_stopped_docker_on_a_worker() {
        needs!(DOCKER);
        take_a_port_and_stop_docker(Role::Worker);
    }

    /// Docker hangs like this when a pause meets the start of a check's command.
    #[test]
    fn a_paused_container_is_stopped_while_docker_hangs() {
        needs!(DOCKER);
        let node = Node::start();
        node.apply(&spec(BASE, "drain: 0s, stop: {grace: 1s}"));
        let container = node.container("web");
        let pid = node.engine.sh(&format!("docker inspect --format '{{{{.State.Pid}}}}' {container}"));
        node.engine.sh(&format!("docker pause {container}; kill -STOP $(cat pid)"));
        node.cluster.ok(&["group", "scale", "web", "0"]);
        let ended = node.engine.try_sh(&format!("timeout 60 tail --pid {pid} -f /dev/null"));
        node.engine.sh("kill -CONT $(cat pid)");
        ended.expect("the container ends without Docker");
    }
}
