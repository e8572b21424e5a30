//! The requests of `regrow backup` that `control` does not define.

use regrow_backup_planner::Selection;
use regrow_scheduler::data_slot::BackupChoice;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) const BACKUPS: &str = "/api/backups";

/// The backups to copy to the caller's machine.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Download {
    pub(crate) selection: Selection,
    #[serde(default)]
    pub(crate) backup: BackupChoice,
}
