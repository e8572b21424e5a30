//! The cluster's authority for names that no public one certifies.

use super::x509::{X509Error, key_pair};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyUsagePurpose, NameConstraints,
};
use regrow_model::{Domain, Name, Time};
use regrow_text::Secret;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
const AUTHORITY_DAYS: u32 = 20 * 365;
const CERTIFICATE_DAYS: u32 = 90;

/// The authority's certificate. It is limited to the private zones, so that trusting it gives the cluster no power over other sites.
pub(crate) fn create(cluster: &Name, key: &Secret, now: Time) -> Result<String, X509Error> {
    let name = format!("Regrow proxy {:.40} {:08x}", cluster.as_str(), regrow_sys::random::random() as u32);
    let mut params = params(Vec::new(), &name, AUTHORITY_DAYS, now)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let addresses = [CidrSubnet::V4([0; 4], [0; 4]), CidrSubnet::V6([0; 16], [0; 16])];
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: Domain::private_zones().map(|zone| GeneralSubtree::DnsName(zone.to_owned())).into(),
        excluded_subtrees: addresses.map(GeneralSubtree::IpAddress).into(),
    });
    Ok(params.self_signed(&key_pair(key)?)?.pem())
}

/// A certificate for a domain with this key.
pub(crate) fn issue(
    authority: &str,
    authority_key: &Secret,
    domain: &Domain,
    key: &Secret,
    now: Time,
) -> Result<String, X509Error> {
    let issuer = Issuer::from_ca_cert_pem(authority, key_pair(authority_key)?)?;
    let mut params = params(vec![domain.to_string()], &format!("{domain:.64}"), CERTIFICATE_DAYS, now)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params.signed_by(&key_pair(key)?, &issuer)?.pem())
}

fn params(names: Vec<String>, common_name: &str, days: u32, now: Time) -> Result<CertificateParams, X509Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.0 / 1_000);
    // A client's clock may be behind.
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    Ok(params)
}
