//! Restores: choosing the backups (`choice`, `copy`), the plan that a user confirms (`plan`), and its phases (`progress`).

mod choice;
mod copy;
mod plan;
mod progress;

pub(super) use choice::newest_usable;
pub use choice::{BackupChoice, downloads};
pub use plan::{RestorePlan, RestoreRequest, plan};
pub use progress::{RestoreProgress, RestoreWork, next_work};
pub(super) use progress::{advance, start};

use regrow_model::{InstanceId, View};

/// Whether a restore keeps a slot from starting.
pub(crate) fn is_being_restored(view: &View, id: &InstanceId) -> bool {
    view.restores.values().any(|restore| restore.holds_instances() && restore.instances.contains_key(id))
}

/// Whether a restore of a slot's data has begun, and has not ended.
pub(super) fn is_involved(view: &View, id: &InstanceId) -> bool {
    view.restores.values().any(|restore| restore.is_active() && restore.instances.contains_key(id))
}
