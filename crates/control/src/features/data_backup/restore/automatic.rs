//! The restores that `restore_lost_after` starts.

use super::super::slot::{self, DataSlot, Selection};
use super::plan::{RestoreRequest, plan};
use crate::features::group::is_paused;
use regrow_model::backup::{Restore, RestorePhase};
use regrow_model::{Name, Standing, Time, View};
use std::time::Duration;

/// The least time from the start of a restore that has failed to the next one.
const RETRY_PAUSE: Duration = Duration::from_secs(600);

/// The next restore that is due. One is enough: the plan of another can depend on it.
pub fn due_restore(view: &View, now: Time) -> Option<RestoreRequest> {
    let is_wanted = view.groups.values().any(|group| group.spec.restore_lost_after.is_some());
    if !is_wanted || is_paused(view, now) || view.halt.is_some() {
        return None;
    }
    slot::all(view).iter().filter(|slot| is_overdue(view, slot, now)).find_map(|slot| {
        let selection = Selection { app: slot.app.clone(), group: Some(slot.id.group.clone()) };
        let request = RestoreRequest { selection, lost: true, ..RestoreRequest::default() };
        let plan = plan(view, &request).ok()?;
        // The plan has all lost slots of the group, and another one's node can have failed just now.
        let lost_since_long = plan.lost.values().all(|node| has_waited(view, slot, node, now));
        let is_blocked = view.restores.get(&plan.name).is_some_and(|last| blocks(last, now));
        (lost_since_long && !is_blocked).then(|| RestoreRequest { confirmed: Some(plan.id()), ..request })
    })
}

fn is_overdue(view: &View, slot: &DataSlot, now: Time) -> bool {
    has_waited(view, slot, &slot.node, now) && !super::is_involved(view, &slot.id)
}

/// A node that an operator has drained or stopped is expected back.
fn has_waited(view: &View, slot: &DataSlot, node: &Name, now: Time) -> bool {
    let delay = view.groups.get(&slot.id.group).and_then(|group| group.spec.restore_lost_after);
    let failed = view.members.get(node).filter(|member| member.standing == Standing::Failed);
    let lost_at = failed.and_then(|member| member.confirmed);
    let is_due = lost_at.zip(delay).is_some_and(|(lost_at, delay)| now >= lost_at.after(delay.0));
    is_due && view.is_lost(node) && !view.node_goals.contains_key(node)
}

fn blocks(last: &Restore, now: Time) -> bool {
    last.is_active() || last.phase == RestorePhase::Failed && now < last.at.after(RETRY_PAUSE)
}
