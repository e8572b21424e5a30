//! The `grpc` check against etcd.

use super::server::Server;
use regrow_testing::needs;
use rustix::process::Signal;
use serde_json::json;

fn etcd(scheme: &str) -> Server {
    let mut etcd = Server::new(Signal::KILL);
    let peer = format!("http://127.0.0.1:{}", regrow_testing::free_ports(1)[0]);
    etcd.start(etcd.command(&format!(
        "etcd --listen-client-urls {scheme}://127.0.0.1:$PORT --advertise-client-urls {scheme}://127.0.0.1:$PORT
         --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}
         --heartbeat-interval 10 --election-timeout 100 --cert-file server.crt --key-file server.key"
    )));
    etcd
}

/// Shows that the server passes and an unknown service fails.
#[tokio::test]
async fn health() {
    needs!("etcd");
    let etcd = etcd("http");
    assert!(etcd.until(json!({"grpc": {}}), "reports SERVING").await);
    etcd.fails(json!({"grpc": {"service": "shop.Cart"}}), "does not know the service `shop.Cart`").await;
}

/// Shows that the certificate is verified by default.
#[tokio::test]
async fn tls() {
    needs!("etcd");
    let etcd = etcd("https");
    assert!(etcd.until(json!({"grpc": {"tls": true, "skip_verify": true}}), "reports SERVING").await);
    etcd.fails(json!({"grpc": {"tls": true}}), "certificate").await;
    etcd.fails(json!({"grpc": {}}), "check the port and `tls`").await;
}
