//! The TLS settings that all clients start from.

use regrow_text::pem::{self, PemError};
use rustls::client::WantsClientCert;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

/// The cryptography: ring's.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring_provider())
}

/// A client of TLS 1.2 and 1.3.
pub fn client() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has both versions")
}

/// The authorities that the system trusts, without those that cannot be parsed. Blocks.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// The authorities in a PEM file.
pub fn roots_in(file: &Path) -> Result<RootCertStore, PemError> {
    let mut roots = RootCertStore::empty();
    pem::certificates(file)?.into_iter().try_for_each(|root| roots.add(root)).map_err(rejected(file))?;
    Ok(roots)
}

/// Completes the settings. `identity`: the PEM files of the client's certificate and of its key.
pub fn with_identity(
    client: ConfigBuilder<ClientConfig, WantsClientCert>,
    identity: Option<(&Path, &Path)>,
) -> Result<ClientConfig, PemError> {
    let Some((certificate, key)) = identity else { return Ok(client.with_no_client_auth()) };
    let key = provider().key_provider.load_private_key(pem::private_key(key)?).map_err(rejected(key))?;
    let identity = CertifiedKey::new(pem::certificates(certificate)?, key);
    match identity.keys_match() {
        Err(error @ rustls::Error::InconsistentKeys(_)) => Err(rejected(certificate)(error)),
        // Only the server must understand the certificate: `openssl x509 -req` makes X.509 v1, which rustls cannot parse.
        Ok(()) | Err(_) => Ok(client.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))),
    }
}

/// For `map_err`: rustls does not accept the content of this file.
pub fn rejected<E: Display>(file: &Path) -> impl FnOnce(E) -> PemError {
    move |why| PemError::Rejected { path: file.to_owned(), why: why.to_string() }
}

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc would be a second library, and slow to build"
)]
fn ring_provider() -> CryptoProvider {
    // A client computes its share of the first one for each connection. By default that is P-384, the slowest by far.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_fastest_key_exchange_comes_first() {
        assert_eq!(super::provider().kx_groups[0].name(), rustls::NamedGroup::X25519);
    }
}
