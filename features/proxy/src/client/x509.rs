//! Reading a certificate with its key, and making keys and requests.

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use regrow_client::keys::generate_key;
use regrow_model::{Domain, Time};
use regrow_text::Secret;
use regrow_text::pem::{self, PemError};
use rustls::pki_types::PrivateKeyDer;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

/// A certificate that fits its key and its domain, as clean PEM.
pub(crate) struct Checked {
    pub(crate) chain: String,
    pub(crate) key: Secret,
    pub(crate) not_before: Time,
    pub(crate) not_after: Time,
}

/// Why a certificate or key cannot be used or made. The variants name where a key is from, and never hold the key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum X509Error {
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error("{key_source}: the key is neither RSA with 2048 to 4096 bits, nor P-256, P-384 or Ed25519")]
    UnsupportedKey { key_source: String },
    #[error("{chain_source}: a certificate in it is damaged")]
    Damaged { chain_source: String },
    #[error("the certificate in {chain_source} does not fit the key in {key_source}")]
    WrongKey { chain_source: String, key_source: String },
    #[error("the certificate in {chain_source} is not for {domain}: its alternative names are {names:?}")]
    WrongDomain { chain_source: String, domain: Domain, names: Vec<String> },
    #[error("cannot make a key or certificate: {0}")]
    Generate(#[from] rcgen::Error),
}

/// `chain` and `key` may be the same text, with its parts in any order. `sources` name them in errors.
pub(crate) fn check(domain: &Domain, chain: &str, key: &Secret, sources: [&str; 2]) -> Result<Checked, X509Error> {
    let [chain_source, key_source] = sources.map(str::to_owned);
    let mut chain = pem::certificates_in(&chain_source, chain)?;
    let key = pem::private_key_in(&key_source, key.expose())?;
    let Ok(signer) = regrow_sys::tls::provider().key_provider.load_private_key(key.clone_key()) else {
        return Err(X509Error::UnsupportedKey { key_source });
    };
    let parsed = chain.iter().map(|der| x509_parser::parse_x509_certificate(der).map(|(_, certificate)| certificate));
    let Ok(parsed) = parsed.collect::<Result<Vec<_>, _>>() else { return Err(X509Error::Damaged { chain_source }) };
    let own = parsed.iter().position(|it| signer.public_key().as_deref() == Some(it.public_key().raw));
    let Some(own) = own else { return Err(X509Error::WrongKey { chain_source, key_source }) };

    let names = parsed[own].subject_alternative_name().into_iter().flatten().flat_map(|it| &it.value.general_names);
    let names: Vec<&str> =
        names.filter_map(|name| if let GeneralName::DNSName(name) = name { Some(*name) } else { None }).collect();
    if !names.iter().any(|name| domain.is_covered_by(name)) {
        let names = names.into_iter().map(str::to_owned).collect();
        return Err(X509Error::WrongDomain { chain_source, domain: domain.clone(), names });
    }
    let time = |at: ASN1Time| Time(u64::try_from(at.timestamp()).unwrap_or(0) * 1_000);
    let (not_before, not_after) = (time(parsed[own].validity().not_before), time(parsed[own].validity().not_after));
    chain[..=own].rotate_right(1);
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    let chain = chain.iter().map(|der| encode("CERTIFICATE", der)).collect();
    Ok(Checked { chain, key: Secret::new(encode(label, key.secret_der())), not_before, not_after })
}

/// A new P-256 key as PEM.
pub(crate) fn new_key() -> Result<Secret, X509Error> {
    Ok(Secret::new(generate_key()?.serialize_pem()))
}

/// A certificate signing request as DER.
pub(crate) fn request(domain: &Domain, key: &Secret) -> Result<Vec<u8>, X509Error> {
    let mut params = CertificateParams::new([domain.to_string()])?;
    params.distinguished_name = DistinguishedName::new();
    Ok(params.serialize_request(&key_pair(key)?)?.der().to_vec())
}

pub(super) fn key_pair(key: &Secret) -> Result<KeyPair, X509Error> {
    Ok(KeyPair::from_pem(key.expose())?)
}

/// Source: RFC 7468, section 2.
fn encode(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
