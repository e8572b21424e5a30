//! Connections with or without TLS.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};
use tokio_util::either::Either;

use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::address::Address;

/// How servers prove who they are, and we to them.
#[derive(Clone)]
pub struct Tls {
    config: Arc<ClientConfig>,
    name: Option<ServerName<'static>>,
    /// Names that nodes of clusters announce for themselves, by their addresses: copies of this know them, too.
    announced: Arc<Mutex<BTreeMap<Address, String>>>,
}

/// Names that are kept; a cluster has at most some 1,000 nodes.
const ANNOUNCED_MAX: usize = 16_384;

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Tls {
    /// `name`: what the servers' certificates must be for; `None`: each for the host that is connected to, or for the name
    /// that it announces in its cluster.
    pub fn new(config: ClientConfig, name: Option<ServerName<'static>>) -> Self {
        Self { config: Arc::new(config), name, announced: Arc::default() }
    }

    /// Notes the names that a cluster's nodes announce (`cluster-announce-hostname`): a cluster tells IPs, and certificates are
    /// often for names. Who tells them has proved itself, as it has for the addresses.
    pub fn learn<'a>(&self, nodes: impl IntoIterator<Item = (&'a Address, Option<&'a str>)>) {
        let mut announced = self.announced.lock().unwrap_or_else(PoisonError::into_inner);
        for (address, name) in nodes {
            match name {
                Some(name) if announced.len() < ANNOUNCED_MAX => {
                    announced.insert(address.clone(), name.to_owned());
                }
                _ => {
                    announced.remove(address);
                }
            }
        }
    }

    /// What a server's certificate may be for, the likelier first.
    fn names(&self, address: &Address) -> io::Result<Vec<ServerName<'static>>> {
        if let Some(name) = &self.name {
            return Ok(vec![name.clone()]);
        }
        let announced = self.announced.lock().unwrap_or_else(PoisonError::into_inner).get(address).cloned();
        let names = announced.into_iter().chain([address.host.clone()]);
        let names: Vec<_> = names.filter_map(|name| ServerName::try_from(name).ok()).collect();
        if names.is_empty() {
            Err(io::Error::other("the host is no name that a certificate can have"))
        } else {
            Ok(names)
        }
    }
}

/// Connects, by TLS where it is given. Also gives the IP on the other side.
pub(crate) async fn dial(address: &Address, tls: Option<&Tls>) -> io::Result<(Stream, IpAddr)> {
    let Some(tls) = tls else {
        let (stream, peer) = tcp(address).await?;
        return Ok((Stream::Left(stream), peer));
    };
    let mut names = tls.names(address)?.into_iter().peekable();
    loop {
        let Some(name) = names.next() else { return Err(io::ErrorKind::InvalidInput.into()) };
        let (stream, peer) = tcp(address).await?;
        match TlsConnector::from(Arc::clone(&tls.config)).connect(name, stream).await {
            Ok(stream) => return Ok((Stream::Right(Box::new(stream)), peer)),
            Err(error) if names.peek().is_some() && for_another(&error) => {}
            Err(error) => {
                return Err(match hint(&error) {
                    Some(hint) => io::Error::new(error.kind(), hint),
                    None => error,
                });
            }
        }
    }
}

async fn tcp(address: &Address) -> io::Result<(TcpStream, IpAddr)> {
    let stream = TcpStream::connect((address.host.as_str(), address.port)).await?;
    stream.set_nodelay(true)?;
    let peer = stream.peer_addr()?.ip();
    Ok((stream, peer))
}

/// Why a certificate is refused.
fn refusal(error: &io::Error) -> Option<&CertificateError> {
    match error.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(reason) => Some(reason),
        _ => None,
    }
}

/// Whether a certificate is good, but for another name.
fn for_another(error: &io::Error) -> bool {
    matches!(refusal(error), Some(CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }))
}

/// What to do about a certificate that is refused.
fn hint(error: &io::Error) -> Option<&'static str> {
    match refusal(error)? {
        CertificateError::UnknownIssuer => Some(
            "its certificate is signed by nobody that is trusted: name the authority that has signed it with --cacert, or with \
             --backend-ca for a proxy or monitor",
        ),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => Some(
            "its certificate is not for this host: say what it is for with --sni, or with --backend-sni for a proxy or monitor",
        ),
        _ => None,
    }
}

/// A connection without TLS, or with it.
pub type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;
