//! TLS settings from certificate and key files.

use std::path::Path;
use std::sync::Arc;

use regrow_redis_client::tls::Tls;
use regrow_text::pem::{self, PemError};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use super::failure::Failure;

fn failed(path: &Path, why: &impl std::fmt::Display) -> Failure {
    Failure::Refused {
        why: format!("cannot use {}: {why}", path.display()),
        hint: "give a PEM file that this user can read".to_owned(),
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    pem::certificates(path).map_err(unread)
}

fn unread(error: PemError) -> Failure {
    Failure::Refused { why: error.to_string(), hint: "give a PEM file that this user can read".to_owned() }
}

/// The TLS settings for clients of the proxy.
pub(super) fn server(certificate: &Path, key: &Path) -> Result<rustls::ServerConfig, Failure> {
    let chain = certificates(certificate)?;
    let secret = secret(key)?;
    rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, secret))
        .map_err(|error| failed(certificate, &error))
}

/// The TLS settings for connections to servers. `authority`: who signed their certificates; `None`: the authorities that this system
/// trusts. `shown`: the client certificate and its key. `name`: the name in the servers' certificates.
pub(super) fn client(
    authority: Option<&Path>,
    shown: Option<(&Path, &Path)>,
    name: Option<&str>,
) -> Result<Tls, Failure> {
    let name = match name.map(|name| ServerName::try_from(name.to_owned())).transpose() {
        Ok(name) => name,
        Err(_) => {
            return Err(Failure::Refused {
                why: "the server name for TLS is not valid".to_owned(),
                hint: "give a host name or an IP address".to_owned(),
            });
        }
    };
    let mut roots = rustls::RootCertStore::empty();
    match authority {
        Some(path) => {
            for certificate in certificates(path)? {
                roots.add(certificate).map_err(|error| failed(path, &error))?;
            }
        }
        None => roots = regrow_sys::tls::system_roots(),
    }
    let builder = regrow_sys::tls::client().with_root_certificates(roots);
    let config = match shown {
        None => builder.with_no_client_auth(),
        Some((certificate, key)) => {
            let (chain, secret) = (certificates(certificate)?, secret(key)?);
            builder.with_client_auth_cert(chain, secret).map_err(|error| failed(certificate, &error))?
        }
    };
    Ok(Tls::new(config, name))
}

fn secret(path: &Path) -> Result<PrivateKeyDer<'static>, Failure> {
    pem::private_key(path).map_err(unread)
}
