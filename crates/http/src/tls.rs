//! TLS to the server of a request, and the certificate authorities that it is checked against.

use super::verifier::Verifier;
use regrow_sys::tls;
use regrow_text::pem;
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// How long the system's authorities are used before they are read again: checks would read them each second.
const ROOTS_KEPT: Duration = Duration::from_secs(60);

/// The client's side of a handshake.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// Which certificates are accepted.
    pub trust: Trust,
    /// The name to ask for and to verify. Default: the host.
    pub server_name: Option<String>,
    /// The application protocol to ask for.
    pub alpn: Option<&'static str>,
    /// The PEM files of the client's certificate and key. A server that is not verified does not get them.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Which certificates are accepted.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// Those from the system's authorities.
    #[default]
    System,
    /// Those from the authorities in a PEM file.
    File(PathBuf),
    /// All.
    Any,
}

impl Tls {
    /// The default handshake with this trust.
    pub fn new(trust: Trust) -> Tls {
        Tls { trust, ..Tls::default() }
    }

    /// `ca`: PEM file of the authorities to trust; `None`: those of the system.
    pub fn with_ca(ca: Option<PathBuf>) -> Tls {
        Tls::new(ca.map_or(Trust::System, Trust::File))
    }
}

impl Trust {
    /// The system's authorities, or any certificate with `skip_verify`.
    pub fn system_unless(skip_verify: bool) -> Trust {
        if skip_verify { Trust::Any } else { Trust::System }
    }
}

/// A handshake over `stream`.
pub async fn secure<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    host: &str,
    tls: Tls,
) -> Result<TlsStream<S>, String> {
    let host = tls.server_name.as_deref().unwrap_or(host);
    let name = ServerName::try_from(host.to_owned()).map_err(|error| format!("`{host}`: {error}"))?;
    TlsConnector::from(config(tls).await?).connect(name, stream).await.map_err(|error| error.to_string())
}

/// The settings of a client that accepts any certificate.
pub fn unverified() -> ClientConfig {
    tls::client().dangerous().with_custom_certificate_verifier(Arc::new(Verifier::Any)).with_no_client_auth()
}

pub(crate) async fn config(tls: Tls) -> Result<Arc<ClientConfig>, String> {
    let mut config = match tls.trust {
        Trust::System => verifying(None, tls.identity).await?,
        Trust::File(ca) => verifying(Some(ca), tls.identity).await?,
        Trust::Any => Arc::new(unverified()),
    };
    if let Some(protocol) = tls.alpn {
        Arc::make_mut(&mut config).alpn_protocols = vec![protocol.into()];
    }
    Ok(config)
}

/// The settings of a client that trusts these authorities.
pub async fn trusting(ca: Option<PathBuf>) -> Result<Arc<ClientConfig>, String> {
    verifying(ca, None).await
}

async fn verifying(ca: Option<PathBuf>, identity: Option<(PathBuf, PathBuf)>) -> Result<Arc<ClientConfig>, String> {
    let reading = move || match (ca.as_deref(), &identity) {
        (None, None) => of_system(),
        (ca, identity) => read(ca, identity.as_ref().map(|(cert, key)| (&**cert, &**key))).map(Arc::new),
    };
    tokio::task::spawn_blocking(reading).await.map_err(|error| error.to_string())?
}

fn of_system() -> Result<Arc<ClientConfig>, String> {
    static KEPT: Mutex<Option<(Instant, Arc<ClientConfig>)>> = Mutex::new(None);
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, config)) = kept.as_ref().filter(|(since, _)| since.elapsed() < ROOTS_KEPT) {
        return Ok(config.clone());
    }
    let fresh = Arc::new(read(None, None)?);
    *kept = Some((Instant::now(), fresh.clone()));
    Ok(fresh)
}

/// The settings of a client that trusts the authorities in `ca`, or else the system's. Blocks.
pub fn read(ca: Option<&Path>, identity: Option<(&Path, &Path)>) -> Result<ClientConfig, String> {
    let roots = ca.map(tls::roots_in).transpose().map_err(|error| error.to_string())?.unwrap_or_else(tls::system_roots);
    if roots.is_empty() {
        return Err(
            "the system trusts no certificate authority: install ca-certificates, or name a file by `ca`".into()
        );
    }
    let strict = WebPkiServerVerifier::builder_with_provider(roots.into(), tls::provider())
        .build()
        .map_err(|error| error.to_string())?;
    let verifier = Verifier::SelfSigned(strict, ca.and_then(|ca| pem::certificates(ca).ok()).unwrap_or_default());
    tls::with_identity(tls::client().dangerous().with_custom_certificate_verifier(Arc::new(verifier)), identity)
        .map_err(|error| error.to_string())
}

/// The settings of a client that trusts no server.
pub fn none() -> ClientConfig {
    tls::client().with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}
