//! Addresses: what we tell others, and what people write.

use regrow_client::exit::Failure;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// An address that no machine has, so that only the default route leads there: TEST-NET-1 (RFC 5737).
const NOBODY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9);

/// The same for IPv6 (RFC 3849).
const NOBODY_V6: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9);

/// `IP` or `IP:PORT`, for `--advertise`.
pub(super) fn parse(text: &str) -> Result<SocketAddr, Failure> {
    text.parse::<SocketAddr>()
        .or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, 0)))
        .map_err(|_| Failure::usage(format!("--advertise: `{text}` is not IP or IP:PORT")))
}

/// The node's address, if gossip listens there because it listens on all addresses. Loopback does not count: other
/// machines cannot use it.
pub(super) fn of_node(bind: SocketAddr, node: IpAddr) -> Option<SocketAddr> {
    let listens = bind.ip().is_unspecified() && (bind.is_ipv6() || node.is_ipv4());
    (listens && !node.is_loopback()).then(|| SocketAddr::new(node, 0))
}

/// Where others reach us: what was said, else where we listen, else the address that the default route leaves by.
pub(super) fn advertised(bound: SocketAddr, said: Option<SocketAddr>) -> Result<SocketAddr, Failure> {
    if let Some(said) = said {
        let port = if said.port() == 0 { bound.port() } else { said.port() };
        return Ok(SocketAddr::new(said.ip(), port));
    }
    if !bound.ip().is_unspecified() {
        return Ok(bound);
    }
    let nobody = if bound.is_ipv4() { NOBODY } else { NOBODY_V6 };
    let ip = source_address(Some(nobody)).map_err(|error| {
        Failure::usage(format!(
            "gossip listens on all addresses, and none of them could be chosen for other members to use ({error})"
        ))
        .with_hint("name it with --advertise IP")
    })?;
    Ok(SocketAddr::new(ip, bound.port()))
}

/// The address from which this machine reaches another one; `None`: any other one, by the default route.
pub fn source_address(to: Option<SocketAddr>) -> std::io::Result<IpAddr> {
    let Some(to) = to else { return source_address(Some(NOBODY)).or_else(|_| source_address(Some(NOBODY_V6))) };
    // Nothing is sent: connecting a datagram socket only looks the route up.
    let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}

/// Looks up `host[:port]`.
pub(super) async fn resolve(text: &str) -> Result<Vec<SocketAddr>, String> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(vec![address]);
    }
    if let Ok(ip) = text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, PORT)]);
    }
    let with_port = if text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
        text.to_owned()
    } else {
        format!("{text}:{PORT}")
    };
    let found: Vec<SocketAddr> = tokio::net::lookup_host(with_port).await.map_err(|error| error.to_string())?.collect();
    if found.is_empty() { Err("the name has no address".to_owned()) } else { Ok(found) }
}

/// Where gossip is when nothing else is said: Serf's port.
pub(crate) const PORT: u16 = 7946;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    /// Shows what is told for each way to listen.
    #[test]
    fn told() {
        assert_eq!(advertised(at("10.0.0.1:7946"), None).expect("told"), at("10.0.0.1:7946"));
        let said = parse("10.9.9.9").expect("an IP");
        assert_eq!(advertised(at("0.0.0.0:7000"), Some(said)).expect("told"), at("10.9.9.9:7000"));
        let said = parse("10.9.9.9:1").expect("an address");
        assert_eq!(advertised(at("0.0.0.0:7000"), Some(said)).expect("told"), at("10.9.9.9:1"));
        assert!(parse("somewhere").is_err());
    }

    /// A listener on all addresses is reached at the node's own address, which needs no default route.
    #[test]
    fn the_address_of_the_node() {
        for (bind, node, expect) in [
            ("0.0.0.0:7946", "10.0.0.1", Some("10.0.0.1:0")),
            ("[::]:7946", "10.0.0.1", Some("10.0.0.1:0")),
            ("0.0.0.0:7946", "fd00::1", None),
            ("0.0.0.0:7946", "127.0.0.1", None),
            ("10.0.0.2:7946", "10.0.0.1", None),
        ] {
            assert_eq!(of_node(at(bind), node.parse().expect("an IP")), expect.map(at), "{bind} {node}");
        }
    }

    /// Shows each form of an address to join, without any name server.
    #[tokio::test]
    async fn forms() {
        assert_eq!(resolve("10.0.0.1").await, Ok(vec![at("10.0.0.1:7946")]));
        assert_eq!(resolve("10.0.0.1:5").await, Ok(vec![at("10.0.0.1:5")]));
        assert_eq!(resolve("::1").await, Ok(vec![at("[::1]:7946")]));
        assert_eq!(resolve("[::1]:5").await, Ok(vec![at("[::1]:5")]));
        assert!(resolve("a b").await.is_err());
    }
}
