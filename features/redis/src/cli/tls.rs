//! TLS settings from certificate and key files.

use std::path::Path;

use regrow_redis_client::tls::Tls;
use regrow_sys::tls;
use regrow_text::pem::{self, PemError};
use rustls::pki_types::ServerName;

use super::failure::Failure;

impl From<PemError> for Failure {
    fn from(error: PemError) -> Failure {
        Failure::Refused { why: error.to_string(), hint: "give a PEM file that this user can read".to_owned() }
    }
}

/// The TLS settings for clients of the proxy.
pub(super) fn server(certificate: &Path, key: &Path) -> Result<rustls::ServerConfig, Failure> {
    let (chain, key) = (pem::certificates(certificate)?, pem::private_key(key)?);
    let builder = rustls::ServerConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions();
    let config = builder.and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
    Ok(config.map_err(tls::rejected(certificate))?)
}

/// The TLS settings for connections to servers. `authority`: who signed their certificates; `None`: the authorities that this system
/// trusts. `identity`: the client certificate and its key. `name`: the name in the servers' certificates.
pub(super) fn client(
    authority: Option<&Path>,
    identity: Option<(&Path, &Path)>,
    name: Option<&str>,
) -> Result<Tls, Failure> {
    let name = name.map(|name| ServerName::try_from(name.to_owned())).transpose().map_err(|_| Failure::Refused {
        why: "the server name for TLS is not valid".to_owned(),
        hint: "give a host name or an IP address".to_owned(),
    })?;
    let roots = authority.map(tls::roots_in).transpose()?.unwrap_or_else(tls::system_roots);
    Ok(Tls::new(tls::with_identity(tls::client().with_root_certificates(roots), identity)?, name))
}
