//! The addresses of listeners, and which of them need credentials.

use regrow_client::exit::Failure;
use regrow_client::host::host;
use regrow_model::Name;
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

/// The address of a listener, or `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum ListenAddress {
    /// No listener.
    Off,
    /// Its address.
    At(SocketAddr),
}

impl ListenAddress {
    /// The address to listen on. Refuses addresses that other machines can reach while there are no credentials.
    pub(crate) fn open(self, name: &str, flag: &str, guard: &ListenPolicy) -> Result<Option<SocketAddr>, Failure> {
        match self {
            ListenAddress::At(address) if !address.ip().is_loopback() && !guard.is_enough() => {
                Err(Failure::usage(format!("the {name} listener at {address} would accept other machines without credentials, because this agent has no \
                                 keys")).with_hint(format!("create keys: {}\n  or listen only on this machine: {flag} 127.0.0.1:{}\n  or add --insecure if \
                                 only trusted machines can reach this address", guard.fix(address.ip()), address.port())))
            }
            ListenAddress::At(address) => Ok(Some(address)),
            ListenAddress::Off => Ok(None),
        }
    }
}

/// Whether listeners can accept connections from other machines.
pub(crate) struct ListenPolicy {
    pub(crate) data: PathBuf,
    pub(crate) node: Name,
    pub(crate) keyed: bool,
    pub(crate) insecure: bool,
}

impl ListenPolicy {
    fn is_enough(&self) -> bool {
        self.keyed || self.insecure
    }

    /// The command that creates keys.
    pub(crate) fn fix(&self, address: IpAddr) -> String {
        let reached = if address.is_unspecified() { host() } else { address.to_string() };
        format!("regrow init --data {} --node {} --address {reached}", self.data.display(), self.node)
    }
}

impl FromStr for ListenAddress {
    type Err = String;
    fn from_str(text: &str) -> Result<ListenAddress, String> {
        if text == "off" {
            return Ok(ListenAddress::Off);
        }
        text.parse().map(ListenAddress::At).map_err(|_| format!("`{text}` is not IP:PORT or `off`"))
    }
}

impl TryFrom<String> for ListenAddress {
    type Error = String;
    fn try_from(text: String) -> Result<ListenAddress, String> {
        text.parse()
    }
}
