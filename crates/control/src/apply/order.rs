//! Orders that change a few records: restart, pause, resume, halt.

use super::error::OrderError;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Digest, InstanceId, Key, Recorded, Ref, Time, View, desired};
use regrow_plan::cluster_ref;
use std::time::Duration;

/// Gives these instances a next life of the same version, under the group's rules of change: an assignment of no
/// version is what the group planner replaces.
pub fn restart(view: &View, instances: &[InstanceId], cause: &CauseId) -> Result<Recorded, OrderError> {
    let mut recorded = Recorded::default();
    for id in instances {
        let old = view.assignments.get(id).ok_or_else(|| OrderError::NoInstance(id.clone()))?;
        let new = desired::Assignment { version: Digest::of([]), cause: cause.clone(), ..(**old).clone() };
        recorded.changes.push(Change::Put(Record::Assignment(id.clone(), Box::new(new))));
        recorded.events.push(Draft::new(EventKind::ReplaceAsked, Ref::instance(id), "restart requested", cause));
    }
    Ok(recorded)
}

/// Holds planned changes back.
pub fn pause(view: &View, why: &str, length: Option<Duration>, cause: &CauseId, now: Time) -> Recorded {
    let until = length.map(|length| now.after(length));
    let pause = desired::Pause { why: why.to_owned(), until, cause: cause.clone(), at: now };
    Recorded {
        changes: vec![Change::Put(Record::Pause(pause))],
        events: vec![Draft::new(EventKind::Paused, cluster_ref(view), format!("planned changes paused: {why}"), cause)],
    }
}

/// Lets planned changes are allowed again.
pub fn resume(view: &View, cause: &CauseId) -> Result<Recorded, OrderError> {
    if view.pause.is_none() {
        return Err(OrderError::NotPaused);
    }
    Ok(Recorded {
        changes: vec![Change::Delete(Key::Pause)],
        events: vec![Draft::new(EventKind::Resumed, cluster_ref(view), "planned changes are allowed again", cause)],
    })
}

/// Stops everything, in order.
pub fn halt(view: &View, cause: &CauseId, now: Time) -> Recorded {
    if view.halt.is_some() {
        return Recorded::default();
    }
    let halt = desired::Halt { cause: cause.clone(), at: now };
    Recorded {
        changes: vec![Change::Put(Record::Halt(halt))],
        events: vec![Draft::new(EventKind::Halted, cluster_ref(view), "stopping everything", cause)],
    }
}
