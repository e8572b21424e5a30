//! Copies a snapshot from one repository to another. Source: restic's manual, "Copying snapshots between repositories".

use crate::client::restic::{ListedSnapshot, Restic};
use crate::error::OrderError;
use crate::order::Outcome;

/// See [`crate::order::Operation::Copy`]. If the destination has a copy already, this returns that one.
pub(super) fn copy(source: &Restic, mut destination: Restic, id: &str) -> Result<Outcome, OrderError> {
    let in_source = |error| OrderError::InSource(Box::new(error));
    let snapshot = complete_snapshot(source, id).map_err(in_source)?;

    destination.add_source(source);
    match destination.run(&mut destination.command(["copy", "--quiet", "--no-lock", id])) {
        // restic does not say which one is damaged. Of the destination, it reads only the snapshots and the index.
        Err(error @ OrderError::Damaged(_)) => {
            destination.snapshots(None)?;
            destination.run_without_output(&mut destination.command(["list", "blobs", "--no-lock"]))?;
            return Err(in_source(error));
        }
        copied => copied?,
    };

    let is_copy = |listed: &ListedSnapshot| first_id(listed) == first_id(&snapshot) && listed.tree == snapshot.tree;
    let copy = destination.snapshots(None)?.into_iter().find(is_copy);
    let copy = copy.ok_or_else(|| OrderError::Restic(format!("it has made no copy of the snapshot {id}")))?;
    Ok(Outcome::Copied(copy.id))
}

/// `restic copy` leaves out the content that the index of its source lacks, and still succeeds. `restic stats` fails for it.
fn complete_snapshot(restic: &Restic, id: &str) -> Result<ListedSnapshot, OrderError> {
    let snapshot = restic.snapshots(Some(id))?.pop();
    let snapshot = snapshot.ok_or_else(|| OrderError::Damaged(format!("it has no snapshot {id}")))?;
    restic.run_without_output(&mut restic.command(["stats", "--no-lock", "--mode=raw-data", id]))?;
    Ok(snapshot)
}

/// All copies of a snapshot have the same one.
fn first_id(snapshot: &ListedSnapshot) -> &str {
    snapshot.original.as_ref().unwrap_or(&snapshot.id)
}
