//! The search for a backup of a lost cluster, and its result.

use super::layout::ClusterManifest;
use regrow_backup_planner::recovery::BackupLocation;
use regrow_model::{InstanceId, Time};
use serde::{Deserialize, Serialize};

/// The backups of a lost cluster, with their credentials. It has no `Debug`.
#[derive(Serialize, Deserialize)]
pub struct BackupSource {
    /// Where they are.
    pub location: BackupLocation,
    /// The recovery key.
    pub key: String,
    /// As `runtimes.mirror`, for a machine without restic.
    pub mirror: Option<String>,
    /// Later backups are ignored.
    pub at: Option<Time>,
}

/// One backup of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterSnapshot {
    /// The name of its repository.
    pub repository: String,
    /// restic's id.
    pub id: String,
    /// When it began.
    pub at: Time,
    /// That of the cluster which has made it.
    #[serde(default)]
    pub generation: u32,
    /// Its description.
    pub manifest: ClusterManifest,
}

/// The result of a search.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BackupSearch {
    /// The backup to restore.
    pub chosen: ClusterSnapshot,
    /// The newest one, if that is another, and can be read.
    pub newest: Option<ClusterSnapshot>,
    /// Some snapshots cannot be read, so there may have been newer ones.
    pub has_damage: bool,
    /// The slots whose backup in `chosen` has expired since.
    pub expired_data: Vec<InstanceId>,
}

impl BackupSource {
    /// Whether a backup of this time is within `at`. People name whole seconds.
    pub fn allows(&self, time: Time) -> bool {
        self.at.is_none_or(|limit| time.0 / 1_000 <= limit.0 / 1_000)
    }
}
