//! Renews the certificates of nodes.
//!
//! The new certificate is for the key of the old one. It is useless without that key, so whoever asks need not prove
//! anything, and a node whose certificate has ended can still ask.

use super::authority::has_signed;
use super::{
    Authority, CA, CA_KEY, CA_OLD_KEY, CRL, Folder, NODE, certificate_info, certificates, day, pem, revoked_serials,
};
use crate::exit::{Code, Failure};
use rustls::pki_types::{CertificateDer, pem::PemObject};

/// A certificate is still renewed so long after its end: a year.
pub const LATE_SECONDS_MAX: i64 = 365 * 86_400;

/// The successor of a certificate, both as PEM, from the authority in `folder`. Asking twice gives the same one.
///
/// Errors: `NotFound`, the key of its authority is not in the folder; `Refused`.
pub fn issue(folder: &Folder, certificate: &str, now: i64) -> Result<String, Failure> {
    let der = parse(certificate)?;
    // While the authority is being replaced, other nodes may trust only the old one.
    let authorities = [Authority::of(folder, CA_KEY)?, Authority::of(folder, CA_OLD_KEY)?];
    let authority = authorities.into_iter().flatten().find(|authority| has_signed(authority.certificate(), &der));
    let authority = authority.ok_or_else(|| Failure::new(Code::NotFound, "it does not have the authority's key"))?;
    let old = certificate_info(&der)?;
    let refuse = |why: &str| Err(Failure::new(Code::Refused, format!("the certificate of {} {why}", old.subject)));
    if !old.is_of_node() {
        return refuse("is not that of a node");
    }
    if now < certificate_info(authority.certificate())?.from {
        return refuse("is not renewed while the clock of the node with the authority's key is wrong");
    }
    if !old.is_due(now) {
        return refuse("has more than half of its life left, by the clock of the node with the authority's key");
    }
    if now > old.until + LATE_SECONDS_MAX {
        return refuse(&format!("ended {}, more than a year ago", day(old.until)));
    }
    let mut issued = folder.issued_to_nodes();
    issued.retain(|(_, info)| info.subject == old.subject);
    let (revoked, _) = revoked_serials(&folder.path(CRL))?;
    let of_its_key = || issued.iter().filter(|(_, info)| info.public_key == old.public_key);
    if of_its_key().map(|(_, info)| info).chain([&old]).any(|info| revoked.contains(&info.raw_serial)) {
        return refuse("is revoked");
    }
    // A key that was replaced, perhaps because it has leaked, must end with its certificate.
    let newest = of_its_key().map(|(_, info)| info.from).fold(old.from, i64::max);
    let is_replaced = |info: &super::CertificateInfo| info.from > newest && !revoked.contains(&info.raw_serial);
    if issued.iter().any(|(_, info)| is_replaced(info)) {
        return refuse("was replaced by one with another key: copy that to the node, or revoke it");
    }
    // A node that has moved has certificates for several addresses.
    let is_successor = |info: &super::CertificateInfo| info.issuer == old.issuer && info.names == old.names;
    if let Some((known, _)) = of_its_key().rfind(|(_, info)| !info.is_due(now) && is_successor(info)) {
        return Ok(pem("CERTIFICATE", known));
    }
    let new = authority.renew(&old)?;
    let text = pem("CERTIFICATE", &new);
    folder.keep(&certificate_info(&new)?.serial, &text)?;
    Ok(text)
}

/// Makes a renewed certificate the node's own. Refuses one that the node could not use, or that does not last longer.
pub fn install(folder: &Folder, certificate: &str, now: i64) -> Result<(), Failure> {
    let (der, (_, old)) = (parse(certificate)?, folder.certificate(NODE)?);
    let new = certificate_info(&der)?;
    if new.left(now) <= old.left(now) {
        return Err(Failure::failed(
            "the new certificate would not last longer: compare the clocks with `regrow doctor`",
        ));
    }
    let is_trusted = certificates(&folder.path(CA))?.iter().any(|authority| has_signed(authority, &der));
    if !is_trusted || (&new.public_key, &new.subject, &new.names) != (&old.public_key, &old.subject, &old.names) {
        return Err(Failure::failed("the answer is no successor of this node's certificate"));
    }
    folder.write(NODE, &pem("CERTIFICATE", &der))
}

fn parse(certificate: &str) -> Result<CertificateDer<'static>, Failure> {
    CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(|_| Failure::usage("this is no certificate in PEM"))
}

#[cfg(test)]
mod tests {
    use super::super::{CertificateRequest, IssuedCertificate, Purpose, Role, now};
    use super::*;
    use std::time::Duration;

    const LIFETIME: i64 = 1_000;

    fn authority() -> (tempfile::TempDir, Folder, Authority) {
        let place = tempfile::tempdir().expect("a folder");
        let folder = Folder::at(place.path().to_owned());
        let (authority, own) = Authority::create().expect("made");
        folder.write(CA, &own.certificate).and(folder.write(CA_KEY, &own.key)).expect("written");
        (place, folder, authority)
    }

    fn sign(folder: &Folder, authority: &Authority, role: Option<Role>) -> IssuedCertificate {
        let (names, lifetime) = (vec!["10.0.0.2".to_owned()], Duration::from_secs(LIFETIME as u64));
        let signed = authority.sign(&CertificateRequest {
            subject: "n2".to_owned(),
            purpose: role.map_or(Purpose::Node, Purpose::Client),
            names,
            lifetime,
        });
        signed.inspect(|it| folder.keep(&it.info.serial, &it.certificate).expect("kept")).expect("signed")
    }

    #[test]
    fn the_successor_has_the_same_key_names_and_lifetime() {
        let (_place, folder, authority) = authority();
        let old = sign(&folder, &authority, None);
        let new = issue(&folder, &old.certificate, now() + LIFETIME).expect("it is due");
        let new = certificate_info(&parse(&new).expect("PEM")).expect("read");
        assert_eq!(
            (&new.public_key, &new.names, new.lifetime()),
            (&old.info.public_key, &old.info.names, old.info.lifetime())
        );
        assert_ne!(new.serial, old.info.serial);
    }

    #[test]
    fn only_a_longer_certificate_for_the_own_key_is_installed() {
        let (_place, folder, own) = authority();
        let (_other_place, _, other) = authority();
        let short = CertificateRequest {
            subject: "n2".to_owned(),
            purpose: Purpose::Node,
            names: vec![],
            lifetime: Duration::from_secs(60),
        };
        let old = own.sign(&short).expect("signed");
        folder.write(NODE, &old.certificate).expect("written");
        let longer = super::super::CertificateInfo { until: old.info.until + LIFETIME, ..old.info.clone() };
        let by = |authority: &Authority| pem("CERTIFICATE", &authority.renew(&longer).expect("signed"));
        for wrong in [old.certificate.clone(), by(&other), sign(&folder, &own, None).certificate] {
            assert!(install(&folder, &wrong, now()).is_err());
        }
        install(&folder, &by(&own), now()).expect("it fits");
    }

    #[test]
    fn a_certificate_from_the_future_is_due() {
        let (_place, folder, own) = authority();
        let info = sign(&folder, &own, None).info;
        assert!(!info.is_due(info.from) && info.is_due(info.from - 1));
    }

    #[test]
    fn refusals() {
        let (_place, folder, own) = authority();
        let (_other_place, other_folder, other) = authority();
        let refusal =
            |certificate: &str, after| issue(&folder, certificate, now() + after).expect_err("refused").message;
        let node = sign(&folder, &own, None);
        assert!(refusal("nonsense", 0).contains("no certificate"));
        assert!(refusal(&sign(&other_folder, &other, None).certificate, LIFETIME).contains("authority's key"));
        assert!(refusal(&sign(&folder, &own, Some(Role::Admin)).certificate, LIFETIME).contains("not that of a node"));
        assert!(refusal(&node.certificate, -LATE_SECONDS_MAX).contains("clock"));
        assert!(refusal(&node.certificate, 0).contains("more than half"));
        assert!(refusal(&node.certificate, 2 * LATE_SECONDS_MAX).contains("more than a year ago"));
        let renewed = issue(&folder, &node.certificate, now() + LIFETIME).expect("it is due");
        folder
            .write(CRL, &own.revoke(std::slice::from_ref(&node.info.raw_serial), 1).expect("signed"))
            .expect("written");
        assert!(refusal(&renewed, LIFETIME).contains("is revoked"), "an earlier certificate of its key is");
    }
}
