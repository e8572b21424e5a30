//! The other end of a connection.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use x509_parser::prelude::{GeneralName, X509Certificate};

/// The organizational unit of a control node's certificate; that of a client's is its role.
pub const NODE: &str = "node";

/// The same for a worker. Earlier releases take it for a client without a role, and allow it nothing.
pub const WORKER: &str = "worker";

/// The other end of a connection, before any token is read. It is among the extensions of every request over HTTP.
/// Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Where the connection comes from.
    pub origin: Origin,
    /// The client's certificate, if it has one.
    pub certificate: Option<Arc<Certificate>>,
}

/// Where a connection comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The agent's Unix socket, which only its owner and root can open.
    Unix {
        /// The client's user, as the kernel says.
        uid: Option<u32>,
    },
    /// A network.
    Tcp {
        /// The client's address.
        remote: SocketAddr,
        /// Whether it is encrypted.
        tls: bool,
        /// The client's user, if it is on this machine. Not looked up with TLS.
        user: Option<u32>,
    },
}

impl Peer {
    /// Whether nobody else can read or change what is sent.
    pub fn is_private(&self) -> bool {
        matches!(self.origin, Origin::Unix { .. } | Origin::Tcp { tls: true, .. })
    }
}

/// A certificate that the cluster's CA signed, that is valid now and not revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Its common name.
    pub subject: String,
    /// Its purpose.
    pub kind: CertificateKind,
    /// Its serial number, as lower-case hexadecimal digits without separators.
    pub serial: String,
}

/// The purpose of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateKind {
    /// The agent of a control node.
    Node,
    /// The agent of a worker.
    Worker {
        /// The addresses that it is valid for.
        addresses: Vec<IpAddr>,
    },
    /// A person or a program.
    Client {
        /// `admin`, `operator` or `reader`. Any other word is no role.
        role: String,
    },
}

impl Certificate {
    /// Reads a certificate that has been verified.
    ///
    /// # Errors
    /// A sentence, if it is not a certificate or has no common name.
    pub fn read(der: &[u8]) -> Result<Certificate, String> {
        let (_, read) =
            x509_parser::parse_x509_certificate(der).map_err(|error| format!("not a certificate: {error}"))?;
        let subject = read.subject();
        let name = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
        let name = name.filter(|name| !name.is_empty()).ok_or("the certificate has no common name")?;
        let unit = subject.iter_organizational_unit().next().and_then(|unit| unit.as_str().ok()).unwrap_or_default();
        let kind = match unit {
            NODE => CertificateKind::Node,
            WORKER => CertificateKind::Worker { addresses: addresses(&read) },
            role => CertificateKind::Client { role: role.to_owned() },
        };
        let serial = hex::encode(read.raw_serial());
        Ok(Certificate { subject: name.to_owned(), kind, serial })
    }
}

fn addresses(certificate: &X509Certificate<'_>) -> Vec<IpAddr> {
    let names = certificate.subject_alternative_name().ok().flatten();
    let address = |name: &GeneralName<'_>| {
        let GeneralName::IPAddress(bytes) = *name else { return None };
        <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
    };
    names.iter().flat_map(|names| &names.value.general_names).filter_map(address).collect()
}
