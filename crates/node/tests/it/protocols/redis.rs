//! The `redis` check against Redis.

use super::server::{PASSWORD, Server, run};
use regrow_testing::needs;
use rustix::process::Signal;
use serde_json::json;
use std::net::TcpListener;

const REDIS: &str = "redis-server --bind 127.0.0.1 --port $PORT";

fn redis(options: &str) -> Server {
    let mut redis = Server::new(Signal::KILL);
    redis.start(redis.command(&format!("{REDIS} {options}")));
    redis
}

/// Shows where passwords come from, and how a missing or wrong one is reported.
#[tokio::test]
async fn passwords() {
    needs!("redis-server");
    let redis = redis(&format!("--requirepass {PASSWORD} --user monitor on +ping >{}", env!("CARGO_PKG_NAME")));
    assert!(!redis.until(json!({"redis": {}}), "needs a password").await);
    redis.passes(json!({"redis": {"password": {"file": "right"}}}), "PING").await;
    redis.passes(json!({"redis": {"user": "monitor", "password": {"env": "CARGO_PKG_NAME"}}}), "PING").await;
    redis.fails(json!({"redis": {"password": {"file": "wrong"}}}), "password is wrong").await;
    redis.fails(json!({"redis": {"password": {"file": "missing"}}}), "missing: no such file").await;
    redis.fails(json!({"redis": {"password": {"env": "NO_SUCH_VARIABLE"}}}), "is not set").await;
    redis.fails(json!({"redis": {"password": {"key": "/password"}}}), "use `file` or `env`").await;
}

/// Shows that the password stays hidden when Redis quotes it as the argument of an unknown command.
#[tokio::test]
async fn quoted_password() {
    needs!("redis-server");
    let redis = redis("--rename-command AUTH LOGIN");
    assert!(!redis.until(json!({"redis": {"password": {"file": "right"}}}), "refuses the login").await);
}

/// Shows that the check follows a change of role.
#[tokio::test]
async fn roles() {
    needs!("redis-cli", "redis-server");
    let primary = TcpListener::bind("127.0.0.1:0").unwrap();
    let redis = redis(&format!("--replicaof 127.0.0.1 {}", primary.local_addr().unwrap().port()));
    assert!(redis.until(json!({"redis": {"role": "replica"}}), "is a replica").await);
    redis.fails(json!({"redis": {"role": "primary"}}), "is a replica, not a primary").await;
    run(&mut redis.command("redis-cli -p $PORT replicaof no one"));
    redis.passes(json!({"redis": {"role": "primary"}}), "is a primary").await;
}

/// Shows that a server fails while it loads its data.
#[tokio::test]
async fn loading() {
    needs!("redis-cli", "redis-server");
    let mut redis = redis("");
    assert!(redis.until(json!({"redis": {}}), "answers PING").await);
    run(redis.command("redis-cli -p $PORT eval").args(["for i = 1, 20000 do redis.call('set', i, i) end", "0"]));
    run(&mut redis.command("redis-cli -p $PORT save"));
    redis.start(redis.command(&format!("{REDIS} --key-load-delay 1000 --loading-process-events-interval-bytes 1024")));
    assert!(!redis.until(json!({"redis": {}}), "is loading its data").await);
}

/// Shows that the certificate is verified by default.
#[tokio::test]
async fn tls() {
    needs!("redis-server");
    let redis =
        redis("--port 0 --tls-port $PORT --tls-cert-file server.crt --tls-key-file server.key --tls-auth-clients no");
    assert!(redis.until(json!({"redis": {"tls": true, "skip_verify": true}}), "answers PING").await);
    redis.fails(json!({"redis": {"tls": true}}), "certificate").await;
}
