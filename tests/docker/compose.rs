//! A Compose file runs after `regrow import compose`.

use super::{Node, assert_has};
use crate::support::needs::DOCKER;
use regrow_testing::needs;

const COMPOSE: &str = r#"name: shop
services:
  web:
    image: python:3-slim
    command: python3 /app/count.py
    init: true
    ports: ["8080:8000"]
    volumes: [./app:/app:ro]
    environment:
      - DATABASE=${DATABASE}
    networks: [front, back]
    security_opt: [no-new-privileges]
    depends_on:
      db: {condition: service_healthy}
  db:
    image: python:3-slim
    container_name: shop_redis
    command: [redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --protected-mode, "no"]
    volumes: [data:/data]
    networks: [back]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 5s, timeout: 5s}
volumes:
  data:
networks:
  front:
  back:
"#;

const COUNT: &str = r#"import os, socket, subprocess
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as client:
        client.recv(9999)
        count = subprocess.check_output(["redis-cli", "-h", os.environ["DATABASE"], "incr", "visits"])
        client.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + count)
"#;

/// The web server reaches the database by name, the data outlives its container, and a lost volume is never replaced by an
/// empty one unasked.
#[test]
fn web_database_volume_and_network() {
    needs!(DOCKER, "curl");
    let node = Node::start();
    let Node { cluster, engine, .. } = &node;
    std::fs::create_dir(cluster.path("app")).expect("a folder");
    cluster.write("app/count.py", COUNT);
    cluster.write("docker-compose.yml", COMPOSE);
    cluster.write(".env", "\u{feff}DATABASE=db\r\n");
    assert_has(&cluster.fails(3, &["import", "compose", "--strict"]), "security_opt");
    cluster.ok(&["import", "compose", "docker-compose.yml", "--node", "n1", "--output", "regrow.yaml"]);
    engine.sh("docker run -d --name shop-db-1 -v shop_data:/data python:3-slim sleep 999");
    cluster.ok(&["apply"]);
    cluster.until_shown(&["status"], "container shop-db-1 still writes to shop_data");
    engine.sh("docker rm -f shop-db-1");
    cluster.until_healthy();
    let visit = || crate::support::until("it answers", || engine.try_sh("curl -sS 127.0.0.1:8080").ok());
    assert_eq!([visit(), visit()], ["1", "2"]);
    assert_eq!(engine.sh(&format!("docker exec {} redis-cli -h shop_redis ping", node.container("web"))), "PONG");

    let db = node.container("db");
    engine.sh(&format!("docker kill {db}"));
    node.until_replaced(&db);
    assert_eq!(visit(), "3");

    cluster.ok(&["group", "scale", "db", "0", "--wait", "60s"]);
    engine.sh("docker volume rm shop_data");
    cluster.ok(&["group", "scale", "db", "1"]);
    cluster.until_shown(&["status"], "its volume shop_data is missing");
}
