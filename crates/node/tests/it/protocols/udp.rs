//! The `udp` check.

use crate::bench::WAIT_MAX;
use regrow_model::spec::protocol::{Protocol, Udp};
use regrow_node::look_protocol;
use regrow_testing::needs;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::UdpSocket;

/// Shows that silence passes only without `expect`, and that a closed port fails.
#[tokio::test]
async fn silence() {
    needs!(Ipv6);
    for host in ["127.0.0.1", "::1"] {
        let socket = UdpSocket::bind((host, 0)).await.unwrap();
        let address = socket.local_addr().unwrap();
        assert!(look(address, None, WAIT_MAX).await.0);
        let silent = look(address, Some(""), Duration::from_millis(50)).await;
        assert_eq!(silent, (false, format!("{address}: no answer within 50ms")));
        // Connected to itself, the socket keeps its port and is closed for other senders.
        socket.connect(address).await.unwrap();
        let (passing, text) = look(address, None, WAIT_MAX).await;
        assert!(!passing && text.contains("port unreachable"), "{text}");
    }
}

/// Shows that the answer must contain `expect`.
#[tokio::test]
async fn answers() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut datagram = [0; 16];
        while let Ok((length, sender)) = socket.recv_from(&mut datagram).await {
            socket.send_to(&datagram[..length], sender).await.unwrap();
        }
    });
    assert!(look(address, Some("in"), WAIT_MAX).await.0);
    let other = look(address, Some("pong"), WAIT_MAX).await;
    assert_eq!(other, (false, format!("{address}: the answer does not contain `pong`: ping")));
}

async fn look(address: SocketAddr, expect: Option<&str>, timeout: Duration) -> (bool, String) {
    let udp = Protocol::Udp(Udp { send: "ping".to_owned(), expect: expect.map(str::to_owned) });
    look_protocol(&udp, &address.ip().to_string(), address.port(), "/", timeout).await
}
