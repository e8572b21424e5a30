//! Ports are tried before HAProxy gets them: a reload that cannot bind one pauses all the others.

use regrow_model::observed::WorldError;
use regrow_node::port::{must_be_free, try_bind};
use regrow_sys::error::reason;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Why HAProxy could not listen on an address.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ListenError {
    /// Another program has the port.
    #[error(transparent)]
    Taken(WorldError),
    #[error(
        "cannot listen on {at}: {}; run the agent as root, or choose higher ports: `proxy: {{http: 8080, https: 8443}}`",
        reason(error)
    )]
    Denied { at: SocketAddr, error: io::Error },
    #[error("cannot listen on {at}: {}; check `proxy.address`", reason(error))]
    Unusable { at: SocketAddr, error: io::Error },
}

/// The listeners for a port. `own`: the ports that HAProxy has now.
pub(crate) fn listeners(
    address: Option<IpAddr>,
    port: u16,
    own: &BTreeSet<u16>,
) -> Result<Vec<SocketAddr>, ListenError> {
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
        match error.kind() {
            ErrorKind::AddrInUse if own.contains(&port) => Ok(at),
            ErrorKind::AddrInUse => {
                must_be_free(&ip.to_string(), port, "cannot listen").map_err(ListenError::Taken)?;
                Ok(at)
            }
            ErrorKind::PermissionDenied => Err(ListenError::Denied { at, error }),
            _ => Err(ListenError::Unusable { at, error }),
        }
    };
    addresses.into_iter().map(listener).collect()
}
