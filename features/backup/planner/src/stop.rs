//! Stops the instances that use some data: for a restore, for a move, and for a backup with `backup: stop`.

use super::error::BackupError;
use regrow_model::app::App;
use regrow_model::backup::BackupStop;
use regrow_model::desired::{Assignment, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Phase;
use regrow_model::{CauseId, InstanceId, Key, Kind, Name, Recorded, Ref, Time, View};
use regrow_scheduler::data_slot::{is_gone, is_held, is_running};
use regrow_scheduler::group::{is_paused, switchover};
use regrow_scheduler::roster::Roster;
use std::collections::BTreeSet;

/// How far some instances are that must not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopProgress {
    /// One has not been asked to stop. It can have been assigned in the moment of the request.
    Unasked,
    /// One still runs.
    Stopping,
    /// None runs.
    Stopped,
}

impl StopProgress {
    /// That of these slots.
    pub fn of<'a>(view: &View, mut slots: impl Iterator<Item = &'a InstanceId> + Clone) -> StopProgress {
        if slots.clone().any(|id| to_stop(view, id).is_some()) {
            StopProgress::Unasked
        } else if slots.any(|id| is_running(view, id)) {
            StopProgress::Stopping
        } else {
            StopProgress::Stopped
        }
    }
}

/// Stops the users of a slot's data until [`resume`]. It can be repeated.
pub(super) fn for_backup(
    view: &View,
    slot: &InstanceId,
    instances: &BTreeSet<InstanceId>,
    cause: &CauseId,
    now: Time,
) -> Result<Recorded, BackupError> {
    let changes =
        instances.iter().filter_map(|id| instance(view, id, |other| !instances.contains(other), cause, now)).collect();
    let mut recorded = Recorded { changes, events: Vec::new() };
    if view.backup_stops.contains_key(slot) {
        return Ok(recorded);
    }
    check_safe(view, instances, now)?;
    recorded.changes.push(Change::Put(Record::BackupStop(slot.clone(), BackupStop { instances: instances.clone() })));
    let running = instances.iter().filter(|id| is_running(view, id));
    let event = |id| Draft::new(EventKind::BackupStop, Ref::instance(id), "stops for a backup of its data", cause);
    recorded.events.extend(running.map(event));
    Ok(recorded)
}

pub(super) fn resume(view: &View, slot: &InstanceId) -> Recorded {
    let deleted = view.backup_stops.get(slot).map(|_| Change::Delete(Key::BackupStop(slot.clone())));
    Recorded { changes: deleted.into_iter().collect(), events: Vec::new() }
}

/// The spec or a user has asked for it, so `min_healthy` does not hold it back. `stays`: whether another instance keeps running.
pub(super) fn instance(
    view: &View,
    id: &InstanceId,
    stays: impl Fn(&InstanceId) -> bool,
    cause: &CauseId,
    now: Time,
) -> Option<Change> {
    let running = to_stop(view, id)?;
    let roster = Roster::of_group(view, &id.group);
    let members = roster.members(&id.group);
    let leaving = match members.iter().find(|member| member.id == id && member.is_primary()) {
        Some(primary) => switchover::stop_primary(view, primary, members, stays),
        None if view.is_healthy(id) => Assignment { goal: Goal::Drain, ..running.clone() },
        None => Assignment { goal: Goal::Stop, ..running.clone() },
    };
    let next = Assignment { cause: cause.clone(), at: now, ..leaving };
    Some(Change::Put(Record::Assignment(id.clone(), Box::new(next))))
}

/// A stop could fail the release command or the checks of a release.
pub(super) fn check_not_deploying(view: &View, group: &Name) -> Result<(), BackupError> {
    match App::owning(view, &Ref::new(Kind::Group, group)).filter(|app| app.state.rollout.is_some()) {
        Some(app) => Err(BackupError::Deploying(app.name.clone())),
        None => Ok(()),
    }
}

/// Nobody watches a regular backup. So it stops one replica at a time, and disturbs no deploy and no recovery.
fn check_safe(view: &View, instances: &BTreeSet<InstanceId>, now: Time) -> Result<(), BackupError> {
    let running = instances.iter().filter(|id| is_running(view, id));
    let groups = running.filter_map(|id| view.groups.get_key_value(&id.group));
    for (name, group) in groups {
        if is_paused(view, now) || view.halt.is_some() {
            return Err(BackupError::Paused);
        }
        check_not_deploying(view, name)?;
        let mut replicas = view.assignments_of(name).map(|(id, _)| id).filter(|id| id.slot < group.spec.size);
        if let Some(id) = replicas.find(|id| is_held(view, id) || !view.is_healthy(id)) {
            return Err(BackupError::Unhealthy(id.clone()));
        }
    }
    Ok(())
}

/// The assignment of a slot whose node runs it, or may start it.
fn to_stop<'a>(view: &'a View, id: &InstanceId) -> Option<&'a Assignment> {
    let assignment = view.assignments.get(id)?;
    let life = view.instances.get(id).filter(|life| life.incarnation == assignment.incarnation);
    let has_ended = life.is_some_and(|life| life.phase == Phase::Exited);
    (assignment.goal == Goal::Run && !has_ended && !is_gone(view, &assignment.node)).then_some(&**assignment)
}
