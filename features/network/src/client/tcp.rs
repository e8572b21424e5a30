//! Connections that show whether a way is open.

use super::CLOSED_PORT;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::timeout;

/// Enough for a second attempt of the kernel.
const CONNECT_MAX: Duration = Duration::from_millis(1_500);

pub(crate) async fn connect(to: impl ToSocketAddrs) -> io::Result<()> {
    timeout(CONNECT_MAX, TcpStream::connect(to)).await?.map(drop)
}

/// Whether a connection gets to a host. Its kernel refuses it, so no program needs to run there.
pub(crate) async fn arrives(host: Ipv4Addr) -> bool {
    connect((host, CLOSED_PORT)).await.err().is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused)
}
