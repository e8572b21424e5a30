//! Adds certificates to the revocation list.

use super::{Authority, CRL, Folder, revoked_serials};
use crate::exit::Failure;

/// Signs a list with these serial numbers and those of the present one. Its number is above that one's, and above `number`.
pub fn extend(folder: &Folder, more: impl IntoIterator<Item = Vec<u8>>, number: u64) -> Result<(), Failure> {
    let (authorities, _lock) = (Authority::all(folder)?, folder.lock()?);
    let (mut serials, own) = revoked_serials(&folder.path(CRL))?;
    serials.extend(more);
    serials.sort();
    serials.dedup();
    let lists = authorities.iter().map(|authority| authority.revoke(&serials, own.max(number) + 1));
    folder.write(CRL, &lists.collect::<Result<String, _>>()?)
}

/// Revokes the certificates of a node; returns how many it has.
pub fn revoke_node(folder: &Folder, node: &str) -> Result<usize, Failure> {
    let (revoked, _) = revoked_serials(&folder.path(CRL))?;
    let issued = folder.issued_to_nodes().into_iter().filter(|(_, info)| info.subject == node);
    let serials: Vec<Vec<u8>> = issued.map(|(_, info)| info.raw_serial).collect();
    if !serials.iter().all(|serial| revoked.contains(serial)) {
        extend(folder, serials.clone(), 0)?;
    }
    Ok(serials.len())
}

/// Revokes the other certificates of revoked keys: one node may have renewed a certificate while another revoked it.
pub fn revoke_successors(folder: &Folder) -> Result<(), Failure> {
    let (serials, _) = revoked_serials(&folder.path(CRL))?;
    let issued = folder.issued_to_nodes().into_iter().map(|(_, info)| info);
    let (revoked, mut missed): (Vec<_>, Vec<_>) = issued.partition(|info| serials.contains(&info.raw_serial));
    missed.retain(|info| revoked.iter().any(|it| it.public_key == info.public_key));
    if missed.is_empty() { Ok(()) } else { extend(folder, missed.into_iter().map(|info| info.raw_serial), 0) }
}
