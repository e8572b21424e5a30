//! The `udp` check. A connected socket reports ICMP's "port unreachable" as a refused connection.

use super::Endpoint;
use super::connection::reason;
use regrow_model::spec::protocol::Udp;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;

/// Longest wait for "port unreachable" when no answer is needed. It arrives after one round trip.
const SILENCE_MAX: Duration = Duration::from_millis(500);
/// The rest of a longer answer is dropped.
const ANSWER_BYTES_MAX: usize = 16 << 10;

pub(super) async fn check(options: &Udp, endpoint: Endpoint<'_>, timeout: Duration) -> Result<String, String> {
    // A slow resolver must not count as a silent server.
    let addresses = resolve(endpoint).await?;
    let answer = exchange(&addresses, options.send.as_bytes());
    let Some(expected) = &options.expect else {
        return match tokio::time::timeout(SILENCE_MAX.min(timeout / 2), answer).await {
            Ok(answer) => answer.map(|_| "the port answers".to_owned()),
            Err(_) => Ok("no answer, and the port was not reported as unreachable".to_owned()),
        };
    };
    let answer = answer.await?;
    let answer = String::from_utf8_lossy(&answer);
    if !answer.contains(expected) {
        return Err(format!("the answer does not contain `{expected}`: {answer}"));
    }
    Ok("the port answers as expected".to_owned())
}

pub(super) async fn resolve(endpoint: Endpoint<'_>) -> Result<Vec<SocketAddr>, String> {
    Ok(tokio::net::lookup_host((endpoint.host, endpoint.port)).await.map_err(reason)?.collect())
}

/// Sends a datagram and waits for one. An unreachable address is skipped, as for TCP.
pub(super) async fn exchange(addresses: &[SocketAddr], datagram: &[u8]) -> Result<Vec<u8>, String> {
    let mut why = "the name has no address".to_owned();
    for address in addresses {
        why = match exchange_with(*address, datagram).await {
            Ok(answer) => return Ok(answer),
            Err(source) if source.kind() == io::ErrorKind::ConnectionRefused => {
                "port unreachable: nothing listens on this UDP port".to_owned()
            }
            Err(source) => reason(source),
        };
    }
    Err(why)
}

async fn exchange_with(address: SocketAddr, datagram: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(address).await?;
    socket.send(datagram).await?;
    let mut answer = vec![0; ANSWER_BYTES_MAX];
    let length = socket.recv(&mut answer).await?;
    answer.truncate(length);
    Ok(answer)
}
