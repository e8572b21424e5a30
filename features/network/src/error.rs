//! Why a node's network is not as its records want it.

use ipnet::Ipv4Net;
use regrow_model::observed::WorldError;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The texts follow the name of a node. An error is kept until the next attempt, so it can be cloned.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum NetworkError {
    #[error("its agent may not change the network; run it as root, with CAP_NET_ADMIN")]
    NotPrivileged,
    #[error("the program `{program}` is not installed; install the package {package}")]
    NotInstalled { program: String, package: String },
    #[error("`{program}` failed: {why}")]
    Failed { program: String, why: String },
    #[error("cannot read the output of `{program}`: {why}")]
    Output { program: &'static str, why: String },
    #[error("cannot {verb} {}: {error}", path.display())]
    File { verb: &'static str, path: PathBuf, error: Arc<io::Error> },
    #[error("cannot use {}: {error}", path.display())]
    Key { path: PathBuf, error: Box<NetworkError> },
    #[error("its kernel has no WireGuard; use Linux 5.6 or later, or install the package wireguard-go")]
    NoWireGuard,
    #[error("there is no interface {0}")]
    NoInterface(String),
    /// `wireguard-go` did not start, or has exited.
    #[error("{0}")]
    Daemon(String),
    #[error("{0} does not answer")]
    Timeout(&'static str),
    #[error("`network.range` {range} collides with its route to {route} on {device}; choose another range")]
    RangeCollides { range: Ipv4Net, route: Ipv4Net, device: String },
    #[error("cannot listen on UDP port {port}: {}; choose another `network.port`", regrow_sys::error::reason(error))]
    Port { port: u16, error: Arc<io::Error> },
    #[error(transparent)]
    Docker(#[from] WorldError),
}

impl NetworkError {
    pub(crate) fn file(verb: &'static str, path: &Path, error: io::Error) -> NetworkError {
        NetworkError::File { verb, path: path.to_owned(), error: Arc::new(error) }
    }
}
