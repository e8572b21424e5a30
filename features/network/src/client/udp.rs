//! Datagrams that show whether a way is open.

use super::CLOSED_PORT;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::time::timeout;

const QUESTION: &[u8; 8] = b"regrow ?";
/// It differs from the question, so that two nodes cannot be made to answer each other for ever.
const ANSWER: &[u8; 8] = b"regrow !";
/// Linux refuses about one datagram a second for each host.
const TRIES: usize = 4;
const TRY_MAX: Duration = Duration::from_millis(700);

/// A socket at all addresses of the family of `like`.
pub(crate) async fn bind(like: IpAddr, port: u16) -> io::Result<UdpSocket> {
    let any: IpAddr = if like.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    UdpSocket::bind((any, port)).await
}

/// Answers the questions of [`answers`] for some time.
pub(crate) async fn echo(socket: UdpSocket, length: Duration) {
    let answer = async {
        let mut question = [0; QUESTION.len()];
        while let Ok((length, from)) = socket.recv_from(&mut question).await {
            if question[..length] == *QUESTION {
                let _ = socket.send_to(ANSWER, from).await;
            }
        }
    };
    let _ = timeout(length, answer).await;
}

/// Whether an [`echo`] answers at this address.
pub(crate) async fn answers(at: SocketAddr) -> bool {
    let Ok(socket) = bind(at.ip(), 0).await else { return false };
    let mut answer = [0; ANSWER.len()];
    for _ in 0..TRIES {
        let _ = socket.send_to(QUESTION, at).await;
        if timeout(TRY_MAX, socket.recv_from(&mut answer)).await.is_ok() && answer == *ANSWER {
            return true;
        }
    }
    false
}

/// Whether an IP packet of this size gets to a host. Its kernel refuses the datagram, so no program needs to run there.
pub(crate) async fn arrives(host: Ipv4Addr, packet_bytes: usize) -> bool {
    const HEADERS: usize = 28;
    let Ok(socket) = bind(host.into(), 0).await else { return false };
    let is_refused = async || {
        socket.connect((host, CLOSED_PORT)).await?;
        socket.send(&vec![0; packet_bytes.saturating_sub(HEADERS)]).await?;
        let _ = timeout(TRY_MAX, socket.ready(Interest::ERROR)).await;
        socket.take_error()?.map_or(Ok(()), Err)
    };
    for _ in 0..TRIES {
        if is_refused().await.is_err_and(|error: io::Error| error.kind() == ErrorKind::ConnectionRefused) {
            return true;
        }
    }
    false
}
