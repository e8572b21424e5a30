//! TLS of the listeners: their certificate, and which client certificates they accept. Both can be replaced at any
//! time.
//!
//! **Flow.** [`Keys::accept`] does the handshake of a connection and reads the client's certificate.
//! [`TlsSession::rejected`] returns when the certificate would no longer be accepted. It verifies it again whenever the
//! keys are replaced, and every [`RECHECK`] because it may have expired. So a revoked certificate loses its open
//! connections too.
//!
//! **Guarantees.** The caller bounds the time of a handshake. [`HANDSHAKES_MAX`] run at once, and others wait. An error
//! closes only its own connection. A session from before the keys were replaced cannot be resumed.

use std::{io, sync::Arc, time::Duration};

use rustls::{
    RootCertStore, ServerConfig,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Semaphore, watch},
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::Certificate;

/// Handshakes at once, on all listeners with the same keys together.
pub const HANDSHAKES_MAX: usize = 1024;

/// Time between checks whether the certificate of an open connection has expired.
const RECHECK: Duration = Duration::from_secs(600);

/// Most bytes that are read from a client without TLS, and the longest wait for them.
const UNREAD_BYTES_MAX: u64 = 1 << 20;
const UNREAD_WAIT: Duration = Duration::from_secs(2);

/// The first byte of TLS. Source: RFC 8446 section 5.1, `handshake`.
const TLS_FIRST_BYTE: u8 = 0x16;

/// The response to a client that speaks HTTP without TLS.
const NEEDS_TLS_HEAD: &str = "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n";
pub(crate) const NEEDS_TLS: &str =
    "regrow: this listener speaks TLS: use https:// and trust keys/ca.pem in the agent's data folder\n";

/// A certificate with its key, and the authorities that are trusted.
#[derive(Debug)]
pub struct Material {
    config: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl Material {
    /// `chain` and `key`: the listener's own. `authorities`: those that may sign client certificates; `revoked`: their
    /// lists of revoked ones.
    ///
    /// # Errors
    /// The error message of rustls.
    pub fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        authorities: Vec<CertificateDer<'static>>,
        revoked: Vec<CertificateRevocationListDer<'static>>,
    ) -> Result<Self, String> {
        let provider = regrow_sys::tls::provider();
        let verifier = verifier(&provider, authorities, revoked)?;
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain, key)
            .map_err(|error| error.to_string())?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { config: Arc::new(config), verifier })
    }
}

fn verifier(
    provider: &Arc<CryptoProvider>,
    authorities: Vec<CertificateDer<'static>>,
    revoked: Vec<CertificateRevocationListDer<'static>>,
) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority).map_err(|error| format!("a certificate authority: {error}"))?;
    }
    // A client without a certificate is accepted: it may send a token later. A wrong certificate is refused here.
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone())
        .with_crls(revoked)
        .only_check_end_entity_revocation()
        .allow_unknown_revocation_status()
        .allow_unauthenticated()
        .build()
        .map_err(|error| error.to_string())
}

/// The keys of the listeners. Cheap to clone; all clones change together.
#[derive(Clone, Debug)]
pub struct Keys {
    material: Arc<watch::Sender<Arc<Material>>>,
    room: Arc<Semaphore>,
}

impl Keys {
    /// Whether a client begins with TLS. Its bytes stay unread.
    pub(crate) async fn begins_with_tls(stream: &TcpStream) -> io::Result<bool> {
        let mut first = [0];
        match stream.peek(&mut first).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(first[0] == TLS_FIRST_BYTE),
        }
    }

    /// Keys that can be replaced later.
    pub fn new(material: Material) -> Self {
        let (material, _) = watch::channel(Arc::new(material));
        Self { material: Arc::new(material), room: Arc::new(Semaphore::new(HANDSHAKES_MAX)) }
    }

    /// Replaces them. Connections stay open if the new keys accept their certificates.
    pub fn replace(&self, material: Material) {
        self.material.send_replace(Arc::new(material));
    }

    /// Does the handshake of a connection.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, TlsSession)> {
        if !Keys::begins_with_tls(&stream).await? {
            refuse_plain_http(stream).await?;
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it does not speak TLS"));
        }
        // The semaphore is never closed.
        let _permit = self.room.acquire().await;
        let mut material = self.material.subscribe();
        let config = material.borrow_and_update().config.clone();
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let chain: Vec<_> = stream
            .get_ref()
            .1
            .peer_certificates()
            .unwrap_or_default()
            .iter()
            .map(|one| one.clone().into_owned())
            .collect();
        let certificate = match chain.first() {
            None => None,
            Some(first) => {
                let read = Certificate::read(first);
                Some(Arc::new(read.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?))
            }
        };
        Ok((stream, TlsSession { chain, certificate, material }))
    }
}

/// Sends the response, then reads what the client has sent. Closing a connection with unread bytes would reset it, and
/// the client would lose the response.
async fn refuse_plain_http(mut stream: TcpStream) -> io::Result<()> {
    stream.write_all([NEEDS_TLS_HEAD, NEEDS_TLS].concat().as_bytes()).await?;
    stream.shutdown().await?;
    let (mut rest, mut sink) = (stream.take(UNREAD_BYTES_MAX), tokio::io::sink());
    // A client that goes on sending is cut off.
    let _ = timeout(UNREAD_WAIT, tokio::io::copy(&mut rest, &mut sink)).await;
    Ok(())
}

/// An open connection with TLS.
#[derive(Debug)]
pub struct TlsSession {
    chain: Vec<CertificateDer<'static>>,
    pub certificate: Option<Arc<Certificate>>,
    material: watch::Receiver<Arc<Material>>,
}

impl TlsSession {
    /// Returns when the client's certificate would no longer be accepted.
    pub(crate) async fn rejected(mut self) {
        let Some((first, rest)) = self.chain.split_first() else { return std::future::pending().await };
        loop {
            if let Ok(Err(_)) = timeout(RECHECK, self.material.changed()).await {
                // The agent is closing its listeners.
                return std::future::pending().await;
            }
            let verifier = self.material.borrow_and_update().verifier.clone();
            if let Err(error) = verifier.verify_client_cert(first, rest, UnixTime::now()) {
                let who = self.certificate.as_ref().map_or("", |certificate| &certificate.subject);
                tracing::info!(who, "closing a connection, its certificate is no longer valid: {error}");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// A client that speaks plain HTTP gets the reason, also when it has sent a large request.
    #[tokio::test]
    async fn plain_http_gets_the_reason() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut client = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connected");
        let (stream, _) = listener.accept().await.expect("accepted");
        client.write_all(&[b'x'; 10_000]).await.expect("sent");
        let refusing = tokio::spawn(refuse_plain_http(stream));
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.expect("no reset");
        assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("https://"), "{answer}");
        drop(client);
        refusing.await.expect("ended").expect("sent");
    }
}
