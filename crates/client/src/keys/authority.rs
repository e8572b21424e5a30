//! The certificate authority: issues and revokes certificates.

use super::certificate_info::EARLIER;
use super::folder::{CA, CA_KEY, CA_OLD_KEY, Folder};
use super::{CertificateInfo, certificate_info, generate_key, now};
use crate::exit::{Code, Failure};
use base64::Engine as _;
use clap::ValueEnum;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, RevocationReason,
    RevokedCertParams, SerialNumber, date_time_ymd,
};
use regrow_api::access::{NODE, WORKER};
use regrow_text::pem;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// Validity of an authority's certificate.
pub const CA_LIFETIME: Duration = Duration::from_secs(3650 * 86_400);

/// The organizational unit of an authority's own certificate.
pub const AUTHORITY: &str = "authority";

/// A client's role, which sets its permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Role {
    /// All operations
    Admin,
    /// View, change services and run jobs
    Operator,
    /// View only
    Reader,
}

impl Role {
    /// Its name in certificates.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Admin => "admin",
            Role::Operator => "operator",
            Role::Reader => "reader",
        }
    }
}

/// The kind of a certificate's holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The agent of a control node.
    Node,
    /// The agent of a worker.
    Worker,
    /// A person or a program.
    Client(Role),
}

/// IP addresses and DNS names of a node.
pub(crate) type Names = Vec<String>;

/// A certificate to issue.
#[derive(Clone, Debug)]
pub struct CertificateRequest {
    /// The name of the node or person.
    pub subject: String,
    /// The kind of its holder.
    pub purpose: Purpose,
    /// The host names and addresses that it is valid for.
    pub names: Names,
    /// How long it is valid.
    pub lifetime: Duration,
}

/// A certificate and its private key, as PEM.
pub struct IssuedCertificate {
    /// The certificate, as PEM.
    pub certificate: String,
    /// Its private key, as PEM.
    pub key: String,
    /// Its fields.
    pub info: CertificateInfo,
}

/// An authority and its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

impl Authority {
    /// Creates an authority; returns its certificate and key as PEM, too.
    pub fn create() -> Result<(Authority, IssuedCertificate), Failure> {
        let key = generate_key().map_err(unsigned)?;
        let mut params = CertificateParams::default();
        let mark: String = hex::encode(regrow_sys::random::random_bytes::<4>());
        params.distinguished_name = name(&format!("Regrow CA {mark}"), AUTHORITY);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        valid(&mut params, CA_LIFETIME);
        let made = params.self_signed(&key).map_err(unsigned)?;
        let signed = IssuedCertificate {
            certificate: made.pem(),
            key: key.serialize_pem(),
            info: certificate_info(made.der())?,
        };
        let certificate = made.der().clone();
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(unsigned)?;
        Ok((Authority { issuer, certificate }, signed))
    }

    /// Opens the authority that currently issues certificates.
    pub fn open(folder: &Folder) -> Result<Authority, Failure> {
        Authority::of(folder, CA_KEY)?.ok_or_else(|| {
            let hint = "run this command where `regrow init` was run or on a node of the store, or give that data folder with --data";
            let path = folder.path(CA_KEY);
            Failure::new(Code::NotFound, format!("the private key of the certificate authority is missing: {}", path.display())).with_hint(hint)
        })
    }

    /// All authorities whose keys are here. Each one's list has all revoked serial numbers, which are unique across them.
    pub fn all(folder: &Folder) -> Result<Vec<Authority>, Failure> {
        Ok([Authority::open(folder)?].into_iter().chain(Authority::of(folder, CA_OLD_KEY)?).collect())
    }

    /// Opens the authority of a private key file, if the file exists.
    pub fn of(folder: &Folder, file: &str) -> Result<Option<Authority>, Failure> {
        let path = folder.path(file);
        if !path.exists() {
            return Ok(None);
        }
        let refuse = |why: &dyn std::fmt::Display| Failure::failed(format!("{}: {why}", path.display()));
        let key = pem::private_key(&path).map_err(Failure::failed)?;
        let key = KeyPair::try_from(&key).map_err(|error| refuse(&error))?;
        let public = key.subject_public_key_info();
        let bundle = certificates(&folder.path(CA))?;
        let own = bundle.into_iter().find(|one| certificate_info(one).is_ok_and(|info| info.public_key == public));
        let certificate =
            own.ok_or_else(|| refuse(&"the certificate for this key is not in ca.pem in the same folder"))?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(|error| refuse(&error))?;
        Ok(Some(Authority { issuer, certificate }))
    }

    /// Its certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Creates a key and issues a certificate for it.
    pub fn sign(&self, wanted: &CertificateRequest) -> Result<IssuedCertificate, Failure> {
        let key = generate_key().map_err(unsigned)?;
        let made = self.certify(wanted, &key)?;
        Ok(IssuedCertificate { certificate: made.pem(), key: key.serialize_pem(), info: certificate_info(made.der())? })
    }

    /// Issues a node's next certificate: for the same key and names, and valid for as long.
    pub fn renew(&self, old: &CertificateInfo) -> Result<CertificateDer<'static>, Failure> {
        let (subject, names) = (old.subject.clone(), old.names.clone());
        let purpose = if old.is_of_worker() { Purpose::Worker } else { Purpose::Node };
        self.issue(&CertificateRequest { subject, purpose, names, lifetime: old.lifetime() }, &old.public_key)
    }

    /// Issues a certificate for a key that was made elsewhere, by the authority in `folder`, and keeps a copy. Returns PEM.
    pub fn issue_and_keep(folder: &Folder, wanted: &CertificateRequest, public_key: &[u8]) -> Result<String, Failure> {
        let der = Authority::open(folder)?.issue(wanted, public_key)?;
        let text = pem("CERTIFICATE", &der);
        folder.keep(&certificate_info(&der)?.serial, &text).map(|()| text)
    }

    fn issue(&self, wanted: &CertificateRequest, public_key: &[u8]) -> Result<CertificateDer<'static>, Failure> {
        Ok(self.certify(wanted, &rcgen::SubjectPublicKeyInfo::from_der(public_key).map_err(unsigned)?)?.into())
    }

    fn certify(&self, wanted: &CertificateRequest, key: &impl PublicKeyData) -> Result<rcgen::Certificate, Failure> {
        let mut params = CertificateParams::new(wanted.names.clone())
            .map_err(|error| Failure::usage(format!("--address: {error}")))?;
        let unit = match wanted.purpose {
            Purpose::Node => NODE,
            Purpose::Worker => WORKER,
            Purpose::Client(role) => role.as_str(),
        };
        params.distinguished_name = name(&wanted.subject, unit);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !matches!(wanted.purpose, Purpose::Client(_)) {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.use_authority_key_identifier_extension = true;
        // The default is a hash of the key, which a renewal keeps. The first byte makes the number positive and of full length.
        let mut serial = regrow_sys::random::random_bytes::<20>();
        serial[0] = serial[0] & 0x3f | 0x40;
        params.serial_number = Some(SerialNumber::from_slice(&serial));
        valid(&mut params, wanted.lifetime);
        params.signed_by(key, &self.issuer).map_err(unsigned)
    }

    /// Issues a revocation list, as PEM.
    pub fn revoke(&self, serials: &[Vec<u8>], number: u64) -> Result<String, Failure> {
        let time = date_time_ymd(1970, 1, 1) + Duration::from_secs(u64::try_from(now()).unwrap_or(0));
        let revoked = serials.iter().map(|serial| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: time,
            reason_code: Some(RevocationReason::Unspecified),
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: time - EARLIER,
            next_update: time + CA_LIFETIME,
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).and_then(|list| list.pem()).map_err(unsigned)
    }
}

/// Whether an authority has signed a certificate.
pub fn has_signed(authority: &CertificateDer<'_>, certificate: &CertificateDer<'_>) -> bool {
    let [authority, certificate] = [authority, certificate].map(|der| x509_parser::parse_x509_certificate(der).ok());
    authority.zip(certificate).is_some_and(|((_, by), (_, it))| it.verify_signature(Some(by.public_key())).is_ok())
}

/// The certificates of a PEM file; at least one.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    pem::certificates(path).map_err(Failure::failed)
}

/// The certificates of a PEM text, without those that cannot be read.
pub fn parse_certificates(text: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect()
}

/// A certificate or revocation list as PEM. Source: RFC 7468.
pub fn pem(label: &str, der: &[u8]) -> String {
    let text = base64::prelude::BASE64_STANDARD.encode(der);
    let lines: String = text.as_bytes().chunks(64).map(|line| format!("{}\n", String::from_utf8_lossy(line))).collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// All names of a node: its own, those of this machine, and the given ones.
pub fn names(node: &str, given: &[String]) -> Result<Names, Failure> {
    let own = [node, "localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let mut names: Names = Vec::new();
    for name in own.into_iter().chain(given.iter().cloned()) {
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | '*');
        if name.parse::<IpAddr>().is_err() && (name.is_empty() || !name.chars().all(fits)) {
            return Err(Failure::usage(format!("--address: `{name}` is neither an IP address nor a DNS name")));
        }
        if name.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
            let why = "means all addresses of a machine: give the address at which others reach it";
            return Err(Failure::usage(format!("--address: `{name}` {why}")));
        }
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

/// The names of a worker: only IP addresses. The members of the store let in every certificate with the name `localhost`.
pub fn worker_names(given: &[String]) -> Result<Names, Failure> {
    let is_address = |name: &String| name.parse::<IpAddr>().is_ok();
    match given.iter().find(|name| !is_address(name)) {
        Some(name) => Err(Failure::usage(format!("--address: `{name}` is no IP address, which a worker needs"))),
        None => Ok(names("localhost", given)?.into_iter().filter(is_address).collect()),
    }
}

fn name(common: &str, unit: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "regrow");
    name.push(DnType::OrganizationalUnitName, unit);
    name.push(DnType::CommonName, common);
    name
}

fn valid(params: &mut CertificateParams, lifetime: Duration) {
    let time = date_time_ymd(1970, 1, 1) + Duration::from_secs(u64::try_from(now()).unwrap_or(0));
    params.not_before = time - EARLIER;
    params.not_after = time + lifetime;
}

fn unsigned(error: rcgen::Error) -> Failure {
    Failure::failed(format!("cannot issue the certificate: {error}"))
}
