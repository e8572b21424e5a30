//! Copies a snapshot from one repository to another. Source: restic's manual, "Copying snapshots between repositories".

use crate::client::restic::{ListedSnapshot, Restic};
use crate::error::OrderError;
use crate::order::Outcome;

/// See [`crate::order::Operation::Copy`]. If the destination has a copy already, this returns that one.
pub(super) fn copy(source: &Restic, mut destination: Restic, id: &str) -> Result<Outcome, OrderError> {
    let in_source = |error| OrderError::InSource(Box::new(error));
    let snapshot = source.snapshots().map_err(in_source)?.into_iter().find(|listed| listed.id == id);
    let snapshot = snapshot.ok_or_else(|| in_source(OrderError::Damaged(format!("it has no snapshot {id}"))))?;

    destination.add_source(source);
    match destination.run(&mut destination.command(["copy", "--quiet", "--no-lock", id])) {
        // restic does not say which one is damaged. Of the destination, it reads only the snapshots and the index.
        Err(error @ OrderError::Damaged(_)) => {
            destination.snapshots()?;
            destination.run_without_output(&mut destination.command(["list", "blobs", "--no-lock"]))?;
            return Err(in_source(error));
        }
        copied => copied?,
    };

    let is_copy = |listed: &ListedSnapshot| first_id(listed) == first_id(&snapshot) && listed.tree == snapshot.tree;
    let copy = destination.snapshots()?.into_iter().find(is_copy);
    let copy = copy.ok_or_else(|| OrderError::Restic(format!("it has made no copy of the snapshot {id}")))?;
    Ok(Outcome::Copied(copy.id))
}

/// All copies of a snapshot have the same one.
fn first_id(snapshot: &ListedSnapshot) -> &str {
    snapshot.original.as_ref().unwrap_or(&snapshot.id)
}
