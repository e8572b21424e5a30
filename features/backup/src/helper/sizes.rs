//! Corrects the sizes of files that grew while restic read them.
//!
//! Before version 0.20, restic can count the last chunk of such a file twice. The content is right, but a restore fills the file
//! up to that size with zero bytes, and `--verify` accepts the result.

use crate::client::restic::Restic;
use crate::error::OrderError;

/// The lines by which `restic repair snapshots` says that it has dropped something. It has no output for programs.
const SIGNS_OF_LOSS: [&str; 3] = [": removed missing content", ": replaced with empty directory", ": not readable"];
const SIGN_OF_REPAIR: &str = "saved new snapshot ";

/// Returns the id of a corrected snapshot. `None`: all sizes are right.
pub(super) fn correct(restic: &Restic, id: &str) -> Result<Option<String>, OrderError> {
    let output = restic.whole_output(&mut restic.command(["repair", "snapshots", id]))?;
    if let Some(line) = output.lines().find(|line| SIGNS_OF_LOSS.iter().any(|sign| line.ends_with(sign))) {
        return Err(OrderError::Damaged(line.trim().to_owned()));
    }
    let Some(short_id) = output.lines().find_map(|line| line.strip_prefix(SIGN_OF_REPAIR)) else { return Ok(None) };
    let corrected = restic.snapshots(Some(short_id))?.pop();
    let corrected = corrected.ok_or_else(|| OrderError::Restic("it lists no corrected snapshot".to_owned()))?;
    Ok(Some(corrected.id))
}
