//! What a container gets from its spec and its image, its output, and whose it is.

use super::{Node, assert_has};
use crate::support::needs::DOCKER;
use crate::support::until;
use regrow_testing::needs;

/// Long lines are whole, with and without a terminal, and no line is lost or repeated when the agent is killed.
#[test]
fn output_is_whole() {
    needs!(DOCKER);
    let mut node = Node::start();
    let script = r#"'head -c 40000 /dev/zero | tr "\0" x; echo; seq 3; until test -e /go; do sleep 0.1; done; seq 4 6; touch /done; sleep 999'"#;
    let group = format!("provider: docker, image: 'python:3-slim', command: [sh, -c, {script}]");
    node.apply(&format!("cluster: shop\ngroups:\n  plain: {{{group}}}\n  terminal: {{{group}, tty: true}}\n"));
    for instance in ["plain-0", "terminal-0"] {
        node.cluster.until_shown(&["logs", instance], "\n3\n");
    }
    node.cluster.kill_agent();
    node.engine.sh("for id in $(docker ps -q); do docker exec $id sh -c 'touch /go; until test -e /done; do sleep 0.1; done'; done");
    node.start_agent();
    for instance in ["plain-0", "terminal-0"] {
        let output = node.cluster.until_shown(&["logs", instance], "\n6\n").replace(&"x".repeat(40_000), "long");
        let lines: Vec<&str> = output.lines().filter(|line| !line.contains("starts as container")).collect();
        assert_eq!(lines, ["long", "1", "2", "3", "4", "5", "6"], "{instance}");
    }

    // Only Docker's events still know how this one ended.
    let removed = node.container("plain");
    node.cluster.kill_agent();
    node.engine.sh(&format!("docker rm -f {removed}"));
    node.start_agent();
    node.cluster.until_shown(&["events"], "killed by SIGKILL");
}

/// The keys of the spec arrive; the image's volume, variables, health check and stop signal count; and nothing of other
/// people is touched.
#[test]
fn spec_image_and_ownership() {
    needs!(DOCKER);
    let mut node = Node::start();
    node.engine.build(
        "app:1",
        "VOLUME /state\nENV GROUP=staff\nSTOPSIGNAL SIGUSR1\nHEALTHCHECK --interval=1s CMD test -e /state",
    );
    node.apply(
        "cluster: shop
services:
  app: {checks: [{health: true}, {tcp: true}]}
groups:
  app:
    service: app
    provider: docker
    image: app:1
    init: true
    user: '0:7'
    port: 8000
    host_port: 8001
    host_address: 127.0.0.2
    extra_ports: ['5353:53/udp']
    networks: [shop]
    volumes: ['added:/added']
    labels: {team: web}
    limits: {memory_mib: 128, cpu: 0.5}
",
    );
    let first = node.container("app");
    let format = "{{.Config.User}} {{.Config.Labels.team}} {{with .HostConfig}}{{.RestartPolicy.Name}} {{.Memory}} {{.NanoCpus}}{{end}}";
    assert_eq!(node.engine.sh(&format!("docker inspect -f '{format}' {first}")), "0:7 web no 134217728 500000000");
    assert_eq!(
        node.engine.sh(&format!("docker port {first} | sort")),
        "53/udp -> 127.0.0.2:5353\n8000/tcp -> 127.0.0.2:8001"
    );
    node.engine.sh(&format!("docker exec {first} sh -c 'echo $GROUP $INSTANCE $PORT >/state/file'"));
    // It has all of our labels.
    node.engine.sh(&format!(
        "docker commit -p=false {first} copy; docker run -d --name theirs copy sleep 999; docker volume create theirs"
    ));

    node.cluster.edit("regrow.yaml", "    init:", "    tty: true\n    init:");
    node.cluster.ok(&["apply", "--wait", "60s"]);
    assert_has(&node.cluster.ok(&["events"]), "ended by signal 10");
    assert_eq!(node.engine.sh(&format!("docker exec {} cat /state/file", node.container("app"))), "staff app-0 8000");

    // Docker accepts connections to the published port all the same.
    node.cluster.edit("regrow.yaml", "    init:", "    environment: {ADDRESS: 127.0.0.1}\n    init:");
    node.cluster.ok(&["apply"]);
    node.cluster.until_shown(&["status"], "listens only on 127.0.0.1 inside the container");

    // An agent with an empty data folder finds its containers by their labels.
    let forgotten = node.container("app");
    node.cluster.kill_agent();
    std::fs::remove_dir_all(node.cluster.path("data")).expect("removed");
    node.start_agent();
    node.apply(
        "cluster: shop\ngroups:\n  none: {provider: docker, image: 'app:1', size: 0, volumes: ['add${SLOT}:/a']}\n",
    );
    until("it is removed", || (!node.engine.containers().contains(&forgotten)).then_some(()));
    assert!(
        !node.cluster.ok(&["prune", "--volumes", "--dry-run"]).contains("added"),
        "a group of size 0 keeps its data"
    );
    node.apply("cluster: shop\n");
    node.cluster.fails(3, &["prune", "--volumes"]);
    assert_has(&node.cluster.ok(&["prune", "--yes"]), "network  shop");
    node.engine.sh("docker volume inspect added");
    assert_eq!(node.cluster.ok(&["prune", "--volumes", "--yes"]).matches("volume").count(), 2);
    node.engine.sh("if docker volume inspect added; then exit 1; fi; docker volume inspect theirs");
    assert_eq!(node.engine.sh("docker ps --format '{{.Names}}'"), "theirs");
}

/// A container gets a secret as a variable and as a file, and its output is masked.
#[test]
fn secrets_arrive_and_are_masked() {
    needs!(DOCKER);
    let mut node = Node::start();
    node.cluster.kill_agent();
    node.cluster.ok(&["secret", "new-key", "master.key"]);
    node.engine.start_agent(&mut node.cluster, &["--node", "n1", "--master-key", "master.key"]);
    node.cluster.write(".env", "ONE=first-value\nTWO=second-value\n");
    node.cluster.ok(&["secret", "import", ".env"]);
    node.apply(
        "cluster: shop
groups:
  app:
    provider: docker
    image: python:3-slim
    user: '1000'
    command: [sh, -c, 'echo got $ONE and $(cat $TWO); sleep 999']
    environment: {ONE: {secret: one}, TWO: {secret: two, as_file: true}}
",
    );
    node.cluster.until_shown(&["logs", "app-0"], "got *** and ***");
    assert!(!node.engine.sh(&format!("docker inspect {}", node.container("app"))).contains("second-value"));
}

/// Memory, files, rights and host names arrive in the container, and checks do not ask Docker for its version.
#[test]
fn settings_of_real_stacks() {
    needs!(DOCKER);
    let node = Node::start();
    node.apply(
        "cluster: shop
groups:
  vpn:
    provider: docker
    image: python:3-slim
    init: true
    command: [sleep, '600']
    check: {exec: [test, -c, /dev/null-too], interval: 1s}
    extra_ports: ['5353:53/udp']
    shm_size: 256m
    tmpfs: ['/scratch:size=1m']
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN]
    devices: ['/dev/null:/dev/null-too']
    sysctls: {net.ipv4.ip_default_ttl: 77}
    extra_hosts: {mail.example: 192.0.2.7}
",
    );
    let (container, asked) = (node.container("vpn"), node.engine.requests("/version"));
    let checks = node.engine.requests("/exec/");
    until("two more checks have run", || (node.engine.requests("/exec/") >= checks + 4).then_some(()));
    assert_eq!(node.engine.requests("/version"), asked);
    let files = "/proc/mounts /proc/self/status /proc/sys/net/ipv4/ip_default_ttl /etc/hosts";
    let seen = node.engine.sh(&format!("docker exec {container} cat {files}; docker port {container}"));
    let expected = [
        "size=262144k",
        "size=1024k",
        "CapBnd:\t0000000000001000",
        "\n77\n",
        "192.0.2.7\tmail.example",
        "53/udp -> 127.0.0.1:5353",
    ];
    expected.into_iter().for_each(|text| assert_has(&seen, text));
    assert!(
        node.engine.try_sh(&format!("docker exec {container} touch /file")).is_err_and(|why| why.contains("Read-only"))
    );
}
