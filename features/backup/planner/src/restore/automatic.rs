//! The restores that `restore_lost_after` starts.

use super::plan::{RestoreRequest, plan};
use crate::Selection;
use regrow_model::backup::{Restore, RestorePhase};
use regrow_model::database::archive_group;
use regrow_model::desired::NodeGoal;
use regrow_model::{Name, Standing, Time, View};
use regrow_scheduler::data_slot as slot;
use regrow_scheduler::data_slot::DataSlot;
use regrow_scheduler::group::is_paused;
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
    has_waited(view, slot, &slot.node, now) && !regrow_scheduler::data_slot::is_involved(view, &slot.id)
}

fn has_waited(view: &View, slot: &DataSlot, node: &Name, now: Time) -> bool {
    let delay = view.groups.get(&slot.id.group).and_then(|group| group.spec.restore_lost_after);
    lost_at(view, slot, node).zip(delay).is_some_and(|(lost_at, delay)| now >= lost_at.after(delay.0))
}

/// `None` for a node that is expected back, as one that an operator has drained or stopped.
fn lost_at(view: &View, slot: &DataSlot, node: &Name) -> Option<Time> {
    let member = view.members.get(node).filter(|_| view.is_lost(node))?;
    let confirmed = member.confirmed?;
    let goal = view.node_goals.get(node).map(|wanted| wanted.goal);
    let is_lost = match member.standing {
        Standing::Alive => false,
        Standing::Failed => goal.is_none(),
        Standing::Left => {
            let has_failed_before_its_removal = confirmed < member.since;
            // A database has no backups while its archive waits, and it fills a restored one again.
            let is_archive = view.databases.keys().any(|database| archive_group(database) == slot.id.group);
            goal != Some(NodeGoal::Drain) && (has_failed_before_its_removal || is_archive)
        }
    };
    is_lost.then_some(confirmed)
}

fn blocks(last: &Restore, now: Time) -> bool {
    last.is_active() || last.phase == RestorePhase::Failed && now < last.at.after(RETRY_PAUSE)
}
