//! Protocol checks against a port where something else listens.

use crate::bench::WAIT_MAX;
use regrow_model::spec::protocol::Protocol;
use regrow_node::look_protocol;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

/// Shows that an endless answer fails each check before its timeout, with one short line.
#[tokio::test]
async fn endless_answers() {
    let protocols =
        json!([{"grpc": {}}, {"dns": {"name": "a", "tcp": true}}, {"redis": {}}, {"postgres": {}}, {"mysql": {}}]);
    let protocols: Vec<Protocol> = serde_json::from_value(protocols).unwrap();
    let postgres_notice = b"N\0\0\0\x05\0";
    for pattern in [&b"HTTP/1.1 400 Bad Request\r\n"[..], b"\0", b"\xff", b"+", b"$999999999\r\n", postgres_notice] {
        let port = repeating(pattern).await;
        for protocol in &protocols {
            let (passing, text) = look_protocol(protocol, "127.0.0.1", port, "/", WAIT_MAX).await;
            assert!(!passing && !text.contains("no answer within"), "{protocol:?}, {pattern:?}: {text}");
            assert!(text.len() <= 512 && !text.contains('\n'), "{text}");
        }
    }
}

async fn repeating(pattern: &'static [u8]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            while stream.write_all(&pattern.repeat(4096)).await.is_ok() {}
        }
    });
    port
}
