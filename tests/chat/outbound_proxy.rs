//! Outside services are called through the proxy that the agent's environment names.

use crate::support::Cluster;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;

/// A server that answers 200, and reports the first line of each request.
fn server() -> (u16, mpsc::Receiver<String>) {
    let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").expect("a port"), mpsc::channel());
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(stream.try_clone().expect("a socket"));
            let head: Vec<String> =
                (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let _ = sender.send(head[0].clone());
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let _ = std::io::copy(&mut reader, &mut std::io::sink());
        }
    });
    (port, requests)
}

#[test]
fn notifications_go_through_the_proxy_unless_their_server_is_local() {
    let ((proxy, proxied), (port, direct)) = (server(), server());
    let target = |url: &str| format!("{{webhook: {{url: '{url}/secret-path', secret: {{file: key}}}}}}");
    let (plain, secure, local) =
        (target("http://hook.invalid"), target("https://hook.invalid"), target(&format!("http://127.0.0.1:{port}")));
    let mut cluster =
        Cluster::with_spec(&format!("cluster: shop\nnotify: {{plain: {plain}, secure: {secure}, local: {local}}}\n"));
    cluster.write("key", "key");
    let proxy = format!("http://127.0.0.1:{proxy}");
    let variables = ["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY"].map(|name| (name, proxy.as_str()));
    cluster.start_with(&["agent", "--node", "n1"], &[&variables[..], &[("no_proxy", ""), ("NO_PROXY", "")]].concat());
    cluster.until_status("the agent answers", |_| true);
    cluster.ok(&["apply"]);

    cluster.ok(&["notify", "test", "local"]);
    assert_eq!(direct.recv().as_deref(), Ok("POST /secret-path HTTP/1.1"));
    cluster.ok(&["notify", "test", "plain"]);
    assert_eq!(proxied.recv().as_deref(), Ok("POST http://hook.invalid/secret-path HTTP/1.1"));
    let refusal = cluster.run(&["notify", "test", "secure"]);
    assert_eq!(proxied.recv().as_deref(), Ok("CONNECT hook.invalid:443 HTTP/1.1"));
    let said = String::from_utf8_lossy(&refusal.stderr);
    assert!(!refusal.status.success() && !said.contains("secret-path"), "the tunnel leads nowhere: {said}");
}
