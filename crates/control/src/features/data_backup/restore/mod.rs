//! Restores: choosing the backups (`choice`, `copy`), the plan that a user confirms (`plan`), and its phases (`progress`).
//! `moves` and `automatic` start the same phases in other ways.

mod adopt;
mod automatic;
mod choice;
mod conflict;
mod copy;
mod moves;
mod pins;
mod plan;
mod progress;
mod target;

pub use automatic::due_restore;
pub use choice::{BackupChoice, downloads};
pub(super) use choice::{candidates, newest_usable};
pub(super) use moves::start_move;
pub use moves::{MovePlan, MoveRequest, MoveSource, PlannedMove, plan_move, source_of};
pub use plan::{RestorePlan, RestoreRequest, plan};
pub use progress::{RestoreProgress, RestoreWork, next_work};
pub(super) use progress::{advance, start};

use regrow_model::backup::Restore;
use regrow_model::{Entry, InstanceId, View};

/// Why a backup or a restore keeps a slot from starting, if one does.
pub(crate) fn hold_reason(view: &View, id: &InstanceId) -> Option<String> {
    if super::stop::is_held(view, id) {
        return Some("it is stopped for a backup of its data".to_owned());
    }
    let mut holding = view.restores.values().filter(|restore| restore.holds_instances());
    let concerns =
        |restore: &&Entry<Restore>| restore.instances.contains_key(id) || conflict::could_use(view, restore, id);
    let Some(restore) = holding.find(concerns) else { return awaiting_reason(view, id) };
    let work = match &restore.moves_from {
        Some(from) => format!("its data is being moved away from {from}"),
        None => "its data is being restored from a backup".to_owned(),
    };
    Some(match &restore.problem {
        Some(problem) => format!("{work}, which keeps failing: {problem}"),
        None => work,
    })
}

/// Whether a restore of a slot's data has begun, and has not ended.
pub(super) fn is_involved(view: &View, id: &InstanceId) -> bool {
    view.restores.values().any(|restore| restore.is_active() && restore.instances.contains_key(id))
}

/// Whether a slot still needs its data after `regrow cluster restore`.
pub(super) fn is_awaited(view: &View, id: &InstanceId) -> bool {
    view.data.get(id).is_some_and(|data| data.awaits_restore)
}

fn awaiting_reason(view: &View, id: &InstanceId) -> Option<String> {
    if !is_awaited(view, id) {
        return None;
    }
    if is_involved(view, id) {
        return Some("its data is being restored from a backup".to_owned());
    }
    let hint = super::restore_hint(view, id).map(|hint| format!("{hint}; ")).unwrap_or_default();
    Some(format!("its data is not restored yet; {hint}`regrow data accept {id}` starts it without that data"))
}
