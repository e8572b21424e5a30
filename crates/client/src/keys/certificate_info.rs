//! The contents of certificates and revocation lists.

use crate::exit::Failure;
use regrow_api::access::{Certificate, CertificateKind};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, pem::PemObject};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;
use x509_parser::extensions::GeneralName;
use x509_parser::revocation_list::CertificateRevocationList;

/// Certificates that expire within this time are listed as ending soon: a month.
const SOON_SECONDS: i64 = 30 * 86_400;
/// Certificates are valid from this long ago, because clocks of other machines may be slow.
pub(super) const EARLIER: Duration = Duration::from_secs(3600);

/// The fields of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The name of the node or person.
    pub subject: String,
    /// `authority`, `node`, or a client's role.
    pub unit: String,
    /// Its serial number, in hex.
    pub serial: String,
    /// The same as bytes.
    pub raw_serial: Vec<u8>,
    /// The host names and addresses that it is valid for.
    pub names: Vec<String>,
    /// The name of the authority.
    pub issuer: String,
    /// The start of its validity, in seconds since 1970.
    pub from: i64,
    /// The end of its validity, in the same unit.
    pub until: i64,
    /// The subject's public key.
    pub public_key: Vec<u8>,
}

/// Whether a certificate can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Valid,
    /// It expires within a month.
    Ending,
    Expired,
    Revoked,
}

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            State::Valid => "valid",
            State::Ending => "ending soon",
            State::Expired => "expired",
            State::Revoked => "revoked",
        }
    }
}

impl CertificateInfo {
    /// Whether it is that of an agent, on a control node or a worker.
    pub fn is_of_node(&self) -> bool {
        self.unit == regrow_api::access::NODE || self.is_of_worker()
    }

    /// Whether it is that of a worker.
    pub fn is_of_worker(&self) -> bool {
        self.unit == regrow_api::access::WORKER
    }

    /// The time from its issue to its end.
    pub fn lifetime(&self) -> Duration {
        Duration::from_secs(self.until.abs_diff(self.from)).saturating_sub(EARLIER)
    }

    /// The time until it ends; zero if it is not valid now.
    pub fn left(&self, now: i64) -> Duration {
        let left = if now < self.from { 0 } else { self.until.saturating_sub(now) };
        Duration::from_secs(u64::try_from(left).unwrap_or(0))
    }

    /// Whether half of its life is over. One that a fast clock has dated into the future is due as well.
    pub fn is_due(&self, now: i64) -> bool {
        self.left(now) <= self.lifetime() / 2
    }

    /// The state at a time, given the revoked serial numbers.
    pub fn state(&self, now: i64, revoked: &[Vec<u8>]) -> State {
        if revoked.contains(&self.raw_serial) {
            State::Revoked
        } else if now > self.until {
            State::Expired
        } else if now > self.until - SOON_SECONDS {
            State::Ending
        } else {
            State::Valid
        }
    }
}

/// Parses a certificate.
pub fn certificate_info(der: &CertificateDer<'_>) -> Result<CertificateInfo, Failure> {
    let certificate = Certificate::read(der).map_err(Failure::failed)?;
    let (_, read) = x509_parser::parse_x509_certificate(der).map_err(Failure::failed)?;
    let unit = match certificate.kind {
        CertificateKind::Node => regrow_api::access::NODE.to_owned(),
        CertificateKind::Worker { .. } => regrow_api::access::WORKER.to_owned(),
        CertificateKind::Client { role } => role,
    };
    let names = read.subject_alternative_name().map_err(Failure::failed)?;
    let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => <[u8; 4]>::try_from(*bytes).ok().map(|bytes| IpAddr::from(bytes).to_string()),
            _ => <[u8; 16]>::try_from(*bytes).ok().map(|bytes| IpAddr::from(bytes).to_string()),
        },
        _ => None,
    });
    Ok(CertificateInfo {
        subject: certificate.subject,
        unit,
        serial: certificate.serial,
        raw_serial: read.raw_serial().to_vec(),
        names: names.collect(),
        issuer: read.issuer().to_string(),
        from: read.validity().not_before.timestamp(),
        until: read.validity().not_after.timestamp(),
        public_key: read.public_key().raw.to_vec(),
    })
}

/// Certificate revocation lists.
pub struct RevocationLists(Vec<CertificateRevocationListDer<'static>>);

impl RevocationLists {
    /// Parses the lists of a PEM text.
    pub fn read(text: &[u8]) -> Result<RevocationLists, String> {
        let lists = CertificateRevocationListDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>();
        let lists = lists.map_err(|error| error.to_string())?;
        for list in &lists {
            x509_parser::parse_x509_crl(list).map_err(|error| error.to_string())?;
        }
        Ok(RevocationLists(lists))
    }

    fn parsed(&self) -> impl Iterator<Item = CertificateRevocationList<'_>> {
        self.0.iter().filter_map(|list| x509_parser::parse_x509_crl(list).ok()).map(|(_, list)| list)
    }

    /// Whether there is no list.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The highest number of a list; 0 if there is none.
    pub fn number(&self) -> u64 {
        let number = |list: CertificateRevocationList<'_>| u64::try_from(list.crl_number()?).ok();
        self.parsed().filter_map(number).max().unwrap_or(0)
    }

    /// All revoked serial numbers.
    pub fn serials(&self) -> Vec<Vec<u8>> {
        let mut serials = Vec::new();
        for list in self.parsed() {
            for revoked in list.iter_revoked_certificates() {
                let serial = revoked.raw_serial().to_vec();
                if !serials.contains(&serial) {
                    serials.push(serial);
                }
            }
        }
        serials
    }

    /// Only the lists that one of these authorities has signed.
    pub fn signed_by(self, authorities: &[CertificateDer<'_>]) -> RevocationLists {
        let signed = |list: &CertificateRevocationListDer<'_>| {
            let Ok((_, list)) = x509_parser::parse_x509_crl(list) else { return false };
            authorities.iter().any(|authority| {
                let Ok((_, authority)) = x509_parser::parse_x509_certificate(authority) else { return false };
                list.verify_signature(authority.public_key()).is_ok()
            })
        };
        RevocationLists(self.0.into_iter().filter(signed).collect())
    }

    /// As PEM.
    pub fn pem(&self) -> String {
        self.0.iter().map(|list| super::pem("X509 CRL", list)).collect()
    }
}

/// The revoked serial numbers of a file, and the highest number of a list.
pub fn revoked_serials(path: &Path) -> Result<(Vec<Vec<u8>>, u64), Failure> {
    let refuse = |why: &dyn std::fmt::Display| Failure::failed(format!("{}: {why}", path.display()));
    if !path.exists() {
        return Ok((Vec::new(), 0));
    }
    let text = regrow_text::read(path).map_err(Failure::failed)?;
    let lists = RevocationLists::read(text.as_bytes()).map_err(|why| refuse(&why))?;
    Ok((lists.serials(), lists.number()))
}

#[cfg(test)]
mod tests {
    use super::super::{Authority, certificates};
    use super::*;

    /// A list counts only if a trusted authority signed it; numbers and serial numbers are read back.
    #[test]
    fn lists_need_a_trusted_signature() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut both = Vec::new();
        let mut text = String::new();
        for (number, serial) in [(3, [1, 2]), (7, [3, 4])] {
            let (authority, own) = Authority::create().expect("made");
            let path = folder.path().join("ca.pem");
            std::fs::write(&path, own.certificate).expect("written");
            both.extend(certificates(&path).expect("read"));
            text += &authority.revoke(&[serial.to_vec()], number).expect("signed");
        }
        let read = || RevocationLists::read(text.as_bytes()).expect("lists");
        assert_eq!((read().number(), read().serials()), (7, vec![vec![1, 2], vec![3, 4]]));
        assert_eq!(read().signed_by(&both).number(), 7);
        let one = read().signed_by(&both[..1]);
        assert_eq!((one.number(), one.serials()), (3, vec![vec![1, 2]]));
        assert_eq!(RevocationLists::read(one.pem().as_bytes()).expect("lists").number(), 3);
        assert!(read().signed_by(&[]).is_empty());
        assert!(RevocationLists::read(b"-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n").is_err());
    }
}
