//! The first keys of a cluster.

use super::{Authority, CA, CA_KEY, CRL, CertificateInfo, CertificateRequest, Folder, GOSSIP, NODE, NODE_KEY};
use crate::exit::Failure;
use base64::Engine as _;

/// Creates an authority and the keys of its first node; returns the certificates of both. An existing gossip key stays.
pub fn found(folder: &Folder, node: &CertificateRequest) -> Result<(CertificateInfo, CertificateInfo), Failure> {
    let (authority, own) = Authority::create()?;
    folder.write(CA_KEY, &own.key)?;
    folder.write(CRL, &authority.revoke(&[], 1)?)?;
    let signed = create_node_keys(folder, &authority, node)?;
    // Last, because agents ask for credentials as soon as this file exists.
    folder.write(CA, &own.certificate)?;
    Ok((own.info, signed))
}

/// Creates the keys of the first node of an authority. Its certificate is written last.
pub fn create_node_keys(
    folder: &Folder,
    authority: &Authority,
    node: &CertificateRequest,
) -> Result<CertificateInfo, Failure> {
    let signed = authority.sign(node)?;
    if !folder.path(GOSSIP).exists() {
        let key = base64::prelude::BASE64_STANDARD.encode(regrow_sys::random::random_bytes::<32>());
        folder.write(GOSSIP, &format!("{key}\n"))?;
    }
    folder.keep(&signed.info.serial, &signed.certificate)?;
    folder.write(NODE_KEY, &signed.key)?;
    folder.write(NODE, &signed.certificate).map(|()| signed.info)
}
