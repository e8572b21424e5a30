//! The phases of a restore. Each change of the phase is one transaction, together with its effect on the instances.

use super::adopt::{adopt, choose_markers};
use super::conflict;
use super::plan::{RestoreRequest, plan};
use crate::error::BackupError;
use crate::stop::{self, StopProgress};
use regrow_model::backup::{Restore, RestorePart, RestorePhase, short_id};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::truncated_output;
use regrow_model::{CauseId, InstanceId, Name, Recorded, Ref, Time, View};

/// The next work of a restore.
#[derive(Clone, Debug, PartialEq)]
pub enum RestoreWork {
    /// The nodes unpack the backups beside the data.
    Fetch,
    /// The nodes copy the last changes of a move.
    CatchUp,
    /// The nodes put them in place.
    Replace,
    /// Only the records change.
    Record(RestoreProgress),
}

/// An event in a restore.
#[derive(Clone, Debug, PartialEq)]
pub enum RestoreProgress {
    /// All backups are unpacked, so the instances are to stop.
    Fetched,
    /// No instance runs, and none can start.
    Stopped,
    /// The new nodes of a move have the data of the stopped instances, which these parts describe.
    CaughtUp(Vec<RestorePart>),
    /// A new leader knows nothing of a move's first pass. The instances run again while it repeats that.
    Interrupted,
    /// All data is in place.
    Replaced,
    /// The work of its phase has failed, for this reason.
    Failed(String),
}

/// `None`: it has ended, or waits for its instances.
pub fn next_work(view: &View, restore: &Restore) -> Option<RestoreWork> {
    let record = |progress| Some(RestoreWork::Record(progress));
    match restore.phase {
        RestorePhase::Fetching => Some(RestoreWork::Fetch),
        RestorePhase::Stopping if let Some(conflict) = conflict::find(view, restore) => {
            record(RestoreProgress::Failed(conflict.to_string()))
        }
        RestorePhase::Stopping => match StopProgress::of(view, restore.instances.keys()) {
            StopProgress::Unasked => record(RestoreProgress::Fetched),
            StopProgress::Stopping => None,
            StopProgress::Stopped if restore.moves_from.is_some() => Some(RestoreWork::CatchUp),
            StopProgress::Stopped => record(RestoreProgress::Stopped),
        },
        RestorePhase::Replacing => Some(RestoreWork::Replace),
        RestorePhase::Done | RestorePhase::Failed => None,
    }
}

pub(crate) fn start(
    view: &View,
    request: &RestoreRequest,
    cause: &CauseId,
    now: Time,
) -> Result<Recorded, BackupError> {
    let plan = plan(view, request)?;
    if request.confirmed.is_some_and(|confirmed| confirmed != plan.id()) {
        return Err(BackupError::PlanChanged);
    }
    let mut keeps_stopped = false;
    for (name, other) in view.restores.iter().filter(|(_, other)| other.is_active()) {
        let is_stuck = other.problem.is_some();
        let is_covered = other.instances.keys().all(|id| plan.instances.contains_key(id));
        if *name == plan.name && is_stuck && is_covered {
            keeps_stopped = true;
        } else if let Some(id) = other.instances.keys().find(|id| *name == plan.name || plan.instances.contains_key(id))
        {
            return Err(BackupError::Restoring(id.clone()));
        }
    }
    let restore = Restore {
        app: request.selection.app.clone(),
        moves_from: None,
        parts: plan.parts,
        instances: plan.instances,
        phase: RestorePhase::Fetching,
        keeps_stopped,
        problem: None,
        at: now,
        cause: cause.clone(),
    };
    let events = restore.parts.iter().map(|part| {
        let backup = short_id(&part.backup);
        let message = format!("restores the backup {backup} of {} on {}", part.taken_at.utc(), part.node);
        Draft::new(EventKind::DataRestore, Ref::instance(&part.instance), message, cause)
    });
    let events = events.collect();
    Ok(Recorded { changes: vec![Change::Put(Record::Restore(plan.name, Box::new(restore)))], events })
}

/// Progress that does not fit the record is from an earlier leader, and is dropped.
pub(crate) fn advance(view: &View, name: &Name, cause: &CauseId, progress: &RestoreProgress, now: Time) -> Recorded {
    let Some(known) = view.restores.get(name).filter(|known| known.cause == *cause) else { return Recorded::default() };
    let mut restore = Restore::clone(known);
    let mut recorded = Recorded::default();
    let is_move = known.moves_from.is_some();
    match (known.phase, progress) {
        (RestorePhase::Fetching, RestoreProgress::Fetched) if let Some(conflict) = conflict::find(view, known) => {
            recorded.events = fail(&mut restore, &conflict.to_string());
        }
        (RestorePhase::Fetching | RestorePhase::Stopping, RestoreProgress::Fetched) => {
            restore.phase = RestorePhase::Stopping;
            let stays = |id: &InstanceId| !known.instances.contains_key(id);
            recorded
                .changes
                .extend(known.instances.keys().filter_map(|id| stop::instance(view, id, stays, cause, now)));
        }
        // If the guard of one of these two fails, the next work finds out what has changed meanwhile.
        (RestorePhase::Stopping, RestoreProgress::Stopped)
            if next_work(view, known) == Some(RestoreWork::Record(RestoreProgress::Stopped)) =>
        {
            restore.phase = RestorePhase::Replacing;
            choose_markers(view, &mut restore);
        }
        (RestorePhase::Stopping, RestoreProgress::CaughtUp(parts))
            if next_work(view, known) == Some(RestoreWork::CatchUp) =>
        {
            restore.phase = RestorePhase::Replacing;
            restore.parts.clone_from(parts);
            choose_markers(view, &mut restore);
        }
        (RestorePhase::Stopping, RestoreProgress::Interrupted) => restore.phase = RestorePhase::Fetching,
        // The old node of a move still has all the data, so the instances need not wait for the new one.
        (RestorePhase::Replacing, RestoreProgress::Failed(reason)) if is_move => {
            recorded.events = fail(&mut restore, reason);
        }
        (RestorePhase::Replacing, RestoreProgress::Replaced)
            if is_move && let Some(conflict) = conflict::of_slots(view, known) =>
        {
            recorded.events = fail(&mut restore, &conflict.to_string());
        }
        (RestorePhase::Replacing, RestoreProgress::Replaced) => {
            restore.phase = RestorePhase::Done;
            restore.problem = None;
            recorded.changes.extend(known.instances.iter().filter_map(|(id, node)| adopt(view, known, id, node, now)));
            let message = if is_move { "its data is moved" } else { "its data is restored" };
            recorded.events = events(known, EventKind::DataRestore, message);
        }
        (RestorePhase::Fetching | RestorePhase::Stopping, RestoreProgress::Failed(reason)) => {
            recorded.events = fail(&mut restore, reason);
        }
        (RestorePhase::Replacing, RestoreProgress::Failed(reason)) if known.problem.is_none() => {
            restore.problem = Some(truncated_output(reason));
            let message = format!("stays stopped until its data is in place: {}", truncated_output(reason));
            recorded.events = events(known, EventKind::BackupFailed, &message);
        }
        _ => return Recorded::default(),
    }
    recorded.changes.push(Change::Put(Record::Restore(name.clone(), Box::new(restore))));
    recorded
}

fn events(restore: &Restore, kind: EventKind, message: &str) -> Vec<Draft> {
    let event = |id| Draft::new(kind, Ref::instance(id), message, &restore.cause);
    restore.parts.iter().map(|part| event(&part.instance)).collect()
}

/// Ends a restore that has changed no data in use.
fn fail(restore: &mut Restore, reason: &str) -> Vec<Draft> {
    let reason = truncated_output(reason);
    let message = format!("cannot {} its data, and has not changed it: {reason}", restore.noun());
    restore.phase = RestorePhase::Failed;
    restore.problem = Some(reason);
    events(restore, EventKind::BackupFailed, &message)
}
