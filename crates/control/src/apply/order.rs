//! Orders that change a few records: scale, replace, restart, pause, resume, halt.

use super::cluster::cluster_ref;
use super::error::OrderError;
use crate::features::machines;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Digest, InstanceId, Key, Kind, Name, Recorded, Ref, Time, View, desired, limits};
use std::time::Duration;

fn group<'a>(view: &'a View, name: &Name) -> Result<&'a desired::Group, OrderError> {
    view.groups.get(name).map(|entry| &**entry).ok_or_else(|| OrderError::NoGroup {
        name: name.to_string(),
        groups: view.groups.keys().chain(view.machine_groups.keys()).map(Name::to_string).collect(),
    })
}

/// Sets a group's size. It stays so until the spec is applied again.
pub fn scale(view: &View, name: &Name, size: u32, cause: &CauseId) -> Result<Recorded, OrderError> {
    if let Some(old) = view.machine_groups.get(name) {
        return Ok(machines::scale(name, old, size, cause)?);
    }
    let old = group(view, name)?;
    if size > limits::GROUP_SIZE_MAX {
        return Err(OrderError::Size { size });
    }
    if old.spec.once {
        return Err(OrderError::Once(name.clone()));
    }
    if old.spec.placement.per_node.is_some() {
        return Err(OrderError::PerNode { group: name.clone() });
    }
    if let Some(floor) = old.spec.min_healthy.filter(|floor| *floor > size) {
        return Err(OrderError::Floor { group: name.clone(), floor, size });
    }
    // One for each node that the group may use.
    let most = if old.spec.placement.is_default() { 1 } else { view.nodes.len().max(1) };
    if let Some(port) = old.spec.node_ports().fixed().filter(|_| size as usize > most) {
        return Err(OrderError::FixedPort { group: name.clone(), port, size });
    }
    if old.spec.size == size {
        return Ok(Recorded::default());
    }
    let message = format!("scaled from {} to {size}", old.spec.size);
    let mut new = old.clone();
    new.spec.size = size;
    new.cause = cause.clone();
    Ok(Recorded {
        changes: vec![Change::Put(Record::DesiredGroup(name.clone(), Box::new(new)))],
        events: vec![Draft::new(EventKind::Scaled, Ref::new(Kind::Group, name), message, cause)],
    })
}

/// Rolls out a new version of an unchanged group: every instance is replaced, with health gates and roll-back.
///
/// `pinned`: what the image means now, if that was looked up.
pub fn replace(view: &View, name: &Name, pinned: Option<&str>, cause: &CauseId) -> Result<Recorded, OrderError> {
    if let Some(old) = view.machine_groups.get(name) {
        return Ok(machines::replace(name, old, cause));
    }
    let mut new = group(view, name)?.clone();
    if let Some(pinned) = pinned {
        new.pinned = Some(pinned.to_owned());
    }
    new.replace += 1;
    new.cause = cause.clone();
    let message = "rolling replacement of every instance requested";
    Ok(Recorded {
        changes: vec![Change::Put(Record::DesiredGroup(name.clone(), Box::new(new)))],
        events: vec![Draft::new(EventKind::ReplaceAsked, Ref::new(Kind::Group, name), message, cause)],
    })
}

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
