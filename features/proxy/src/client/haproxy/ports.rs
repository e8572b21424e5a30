//! Ports are tried before HAProxy gets them: a reload that cannot bind one pauses all the others.

use regrow_node::port::{must_be_free, try_bind};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The listeners for a port. `own`: the ports that HAProxy has now.
pub(crate) fn listeners(address: Option<IpAddr>, port: u16, own: &BTreeSet<u16>) -> Result<Vec<SocketAddr>, String> {
    let all = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    let addresses = match address {
        Some(address) => vec![address],
        None => {
            all.into_iter().filter(|ip: &IpAddr| ip.is_ipv4() || try_bind(SocketAddr::new(*ip, 0)).is_ok()).collect()
        }
    };
    let listener = |ip: IpAddr| {
        let at = SocketAddr::new(ip, port);
        let Err(error) = try_bind(at) else { return Ok(at) };
        let hint = match error.kind() {
            ErrorKind::AddrInUse if own.contains(&port) => return Ok(at),
            ErrorKind::AddrInUse => {
                return must_be_free(&ip.to_string(), port, "cannot listen").map(|()| at).map_err(|it| it.text);
            }
            ErrorKind::PermissionDenied => {
                "run the agent as root, or choose higher ports: `proxy: {http: 8080, https: 8443}`"
            }
            _ => "check `proxy.address`",
        };
        Err(format!("cannot listen on {at}: {}; {hint}", regrow_sys::error::reason(&error)))
    };
    addresses.into_iter().map(listener).collect()
}
