//! The free space that backups leave on a disk.

use crate::error::{OrderError, cannot};
use serde::{Deserialize, Serialize};
use std::path::Path;

const WORKING_BYTES_MAX: u64 = 1 << 30;

/// The part of a disk that stays free.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DiskReserve {
    /// A tenth, for the data of backups.
    Storage,
    /// A twentieth, and at most 1 GiB: for temporary files, for restores, and for deleting backups.
    Working,
}

impl DiskReserve {
    /// Refuses to write so many bytes into a folder.
    pub(crate) fn check(self, folder: &Path, bytes: u64) -> Result<(), OrderError> {
        let disk = rustix::fs::statvfs(folder).map_err(Into::into).map_err(cannot("measure", folder))?;
        let total = disk.f_blocks.saturating_mul(disk.f_frsize);
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let reserve = match self {
            DiskReserve::Storage => total / 10,
            DiskReserve::Working => (total / 20).min(WORKING_BYTES_MAX),
        };
        if free < reserve.saturating_add(bytes) {
            return Err(OrderError::Full(format!("in {}", folder.display())));
        }
        Ok(())
    }
}
