//! What came of starts and stops, and the ends that nobody asked for, as transactions.

use super::stop::down;
use crate::exit::{hint, unasked};
use crate::lifecycle::once;
use crate::service::checks::has_checks;
use crate::service::endpoint;
use crate::{condition, image};
use regrow_model::desired::{Assignment, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{CheckStatus, Endpoint, EndpointState, Instance, Phase, WorldError, WorldErrorKind};
use regrow_model::process::Exit;
use regrow_model::{
    Action, CauseId, Handle, InstanceId, Name, Outcome, Planned, Recorded, Ref, Time, View, Workload, limits,
};
use regrow_plan::span;

/// What the outcome of a start or a stop changes. Nothing when it is about another life than the recorded one, about
/// another node's, or comes a second time.
pub fn outcome(view: &View, node: &Name, planned: &Planned, outcome: &Outcome, now: Time) -> Recorded {
    let (id, incarnation, start) = match &planned.action {
        Action::Start { instance, incarnation, .. } => (instance, *incarnation, true),
        Action::Stop { instance, incarnation, .. } => (instance, *incarnation, false),
        _ => return Recorded::default(),
    };
    let Some(instance) = recorded(view, node, id, incarnation) else { return Recorded::default() };
    match outcome {
        Outcome::Started { handle, adopted } if start && instance.phase == Phase::Starting => {
            let mut recorded = started(view, id, instance, *handle, *adopted, now);
            recorded.changes.extend(condition::forget_failures(view, node, Some(&id.group)));
            recorded
        }
        // The node has restarted it without the store: see `restart_alone`.
        Outcome::Started { handle, .. }
            if start && instance.phase == Phase::Running && instance.handle != Some(*handle) =>
        {
            restarted(view, (id, instance), *handle, &planned.why, now, &planned.cause)
        }
        Outcome::Failed { error, .. } if start && instance.phase == Phase::Running && planned.intent.is_empty() => {
            start_failed(view, id, instance, error, now, true)
        }
        Outcome::Failed { error, .. } if start && instance.phase == Phase::Starting => {
            // Done again because the outcome of the first attempt was lost: that one may have gone through.
            let perhaps_there = planned.intent.is_empty();
            let mut recorded = start_failed(view, id, instance, error, now, perhaps_there);
            if let Action::Start { workload, .. } = &planned.action {
                report_to_node(view, id, instance, workload, error, now, &mut recorded);
            }
            recorded
        }
        Outcome::Stopped { exit } => ended(view, id, instance, exit, now, &instance.cause, !start),
        _ => Recorded::default(),
    }
}

/// Ends an incarnation that fails before its start.
pub(super) fn refused(
    view: &View,
    id: &InstanceId,
    assignment: &Assignment,
    error: &WorldError,
    now: Time,
) -> Recorded {
    let instance = super::start::first_record(assignment, now);
    let mut recorded = start_failed(view, id, &instance, error, now, false);
    report_to_node(view, id, &instance, &assignment.workload, error, now, &mut recorded);
    recorded
}

/// Adds a failed start to the records of the node's condition and of its Docker.
fn report_to_node(
    view: &View,
    id: &InstanceId,
    instance: &Instance,
    workload: &Workload,
    error: &WorldError,
    now: Time,
    recorded: &mut Recorded,
) {
    let node = &instance.node;
    recorded.changes.extend(condition::start_failed(view, node, (&id.group, instance.version), error, now));
    if let Some(image) = workload.image() {
        let Recorded { changes, events } = image::start_failed(view, node, image, error, &instance.cause);
        recorded.changes.extend(changes);
        recorded.events.extend(events);
    }
}

/// What it changes that a process has ended, before anybody knows how: its endpoint gets no more requests.
pub fn ending(
    view: &View,
    node: &Name,
    instance: &InstanceId,
    incarnation: u64,
    now: Time,
    cause: &CauseId,
) -> Recorded {
    let mut changed = Recorded::default();
    if recorded(view, node, instance, incarnation).is_none_or(|seen| seen.phase == Phase::Stopping) {
        return changed;
    }
    let endpoints = view.endpoints.of(instance).filter(|(_, endpoint)| endpoint.incarnation == incarnation);
    for (service, current) in endpoints.filter(|(_, endpoint)| endpoint.state == EndpointState::Passing) {
        // Unlike a failing endpoint, it cannot return by the late result of a check.
        let next =
            Endpoint { state: EndpointState::Draining, since: now, cause: cause.clone(), ..Endpoint::clone(current) };
        endpoint::put(&mut changed.changes, service, instance, next, now);
        let message = format!("its container has ended: taken out of rotation in service {service}");
        changed.events.push(Draft::new(EventKind::Draining, Ref::instance(instance), message, cause));
    }
    changed
}

/// What the end of a process changes that nobody asked for. A new chain of causes begins here: `cause` is its id.
///
/// The end of a process that was told to stop is its stop, and stays in that chain.
pub fn exited(
    view: &View,
    node: &Name,
    instance: &InstanceId,
    incarnation: u64,
    exit: &Exit,
    now: Time,
    cause: &CauseId,
) -> Recorded {
    match recorded(view, node, instance, incarnation) {
        None => Recorded::default(),
        Some(seen) if seen.phase == Phase::Stopping => ended(view, instance, seen, exit, now, &seen.cause, true),
        Some(seen) => {
            // The chain has begun with `ending`, if that took the endpoint out.
            let is_to_run = view.assignments.get(instance).is_some_and(|wanted| wanted.goal == Goal::Run);
            let mut endpoints = view.endpoints.values().filter_map(|endpoints| endpoints.get(instance));
            let begun = endpoints.find(|endpoint| is_to_run && endpoint.state == EndpointState::Draining);
            ended(view, instance, seen, exit, now, begun.map_or(cause, |endpoint| &endpoint.cause), false)
        }
    }
}

/// Records the process that a new agent has found in place of the recorded one.
pub fn found_restarted(
    view: &View,
    node: &Name,
    id: &InstanceId,
    incarnation: u64,
    handle: Handle,
    now: Time,
    cause: &CauseId,
) -> Recorded {
    let instance = recorded(view, node, id, incarnation).filter(|instance| instance.handle != Some(handle));
    instance
        .map(|it| restarted(view, (id, it), handle, "ended while the store did not answer", now, cause))
        .unwrap_or_default()
}

/// The new process must pass its checks: until then it gets no traffic, and does not count as healthy.
fn restarted(
    view: &View,
    (id, instance): (&InstanceId, &Instance),
    handle: Handle,
    why: &str,
    now: Time,
    cause: &CauseId,
) -> Recorded {
    let next = Instance { handle: Some(handle), since: now, cause: cause.clone(), ..instance.clone() };
    let mut changes = vec![Change::Put(Record::Instance(id.clone(), Box::new(next)))];
    for (service, endpoints) in view.endpoints.iter().filter(|(service, _)| has_checks(view, service)) {
        if let Some(current) = endpoints.get(id).filter(|endpoint| endpoint.state == EndpointState::Passing) {
            let (state, checks) = (EndpointState::Starting, Default::default());
            let next =
                Endpoint { state, role: None, checks, since: now, cause: cause.clone(), ..Endpoint::clone(current) };
            endpoint::put(&mut changes, service, id, next, now);
        }
    }
    Recorded {
        changes,
        events: vec![Draft::new(EventKind::Exited, Ref::instance(id), format!("{why}; restarted as {handle}"), cause)],
    }
}

/// The record of this life, unless it has ended.
pub(super) fn recorded<'a>(view: &'a View, node: &Name, id: &InstanceId, incarnation: u64) -> Option<&'a Instance> {
    let instance = view.instances.get(id)?;
    let current = instance.incarnation == incarnation && instance.node == *node && instance.phase != Phase::Exited;
    current.then_some(&*instance.value)
}

fn started(view: &View, id: &InstanceId, seen: &Instance, handle: Handle, adopted: bool, now: Time) -> Recorded {
    let mut recorded = Recorded::default();
    let next = Instance { phase: Phase::Running, handle: Some(handle), since: now, ..seen.clone() };
    recorded.changes.push(Change::Put(Record::Instance(id.clone(), Box::new(next))));
    let (kind, verb) = match adopted {
        true => (EventKind::Adopted, "found running"),
        false => (EventKind::Started, "started"),
    };
    let message = format!("{verb} as {handle}");
    recorded.events.push(Draft::new(kind, Ref::instance(id), message, &seen.cause));
    for (service, current) in view.endpoints.of(id).filter(|(_, endpoint)| endpoint.incarnation == seen.incarnation) {
        if current.state != EndpointState::Starting || has_checks(view, service) || seen.is_booting() {
            continue;
        }
        let mut next = Endpoint { state: EndpointState::Passing, since: now, ..Endpoint::clone(current) };
        let checks = view.services.get(service).map_or(&[][..], |wanted| &wanted.spec.checks);
        for check in checks.iter().filter(|check| check.is_process()) {
            let status = CheckStatus { passing: true, output: handle.to_string(), since: now };
            next.checks.insert(check.label(), status);
        }
        endpoint::put(&mut recorded.changes, service, id, next, now);
        let message = format!("healthy, {service} has no checks to run");
        recorded.events.push(Draft::new(EventKind::Passing, Ref::instance(id), message, &seen.cause));
    }
    recorded
}

/// `perhaps_there`: a process may be there all the same, so it is stopped before the slot gets its next life.
fn start_failed(
    view: &View,
    id: &InstanceId,
    seen: &Instance,
    error: &WorldError,
    now: Time,
    perhaps_there: bool,
) -> Recorded {
    let mut recorded = Recorded::default();
    let phase = if perhaps_there { Phase::Stopping } else { Phase::Exited };
    let awaits_data = error.kind == WorldErrorKind::WrongData;
    let kind = if awaits_data { WorldErrorKind::NotFound } else { error.kind };
    let stored = WorldError { kind, text: error.text.clone() };
    let next = Instance { phase, error: Some(stored), awaits_data, since: now, ..seen.clone() };
    recorded.changes.push(Change::Put(Record::Instance(id.clone(), Box::new(next))));
    down(view, id, seen.incarnation, &seen.cause, now, &mut recorded.changes);
    let message = error.text.clone();
    recorded.events.push(Draft::new(EventKind::StartFailed, Ref::instance(id), message, &seen.cause));
    recorded
}

/// The process is gone; `asked` when it was told to go.
fn ended(
    view: &View,
    id: &InstanceId,
    seen: &Instance,
    exit: &Exit,
    now: Time,
    cause: &CauseId,
    asked: bool,
) -> Recorded {
    let mut recorded = Recorded::default();
    let mut exit = exit.clone();
    exit.tail.truncate(exit.tail.floor_char_boundary(limits::OUTPUT_BYTES_MAX));
    let asked = asked || exit.code == Some(0) && once::is_set(view, &id.group);
    let ran = (seen.phase == Phase::Running).then(|| span(exit.at.since(seen.since)));
    let (kind, message) = match (asked, ran) {
        (true, _) => (EventKind::Stopped, exit.to_string()),
        (false, Some(ran)) => (EventKind::Exited, format!("{exit} after {ran}{}", hint(&exit))),
        (false, None) => (EventKind::Exited, unasked(&exit)),
    };
    let mut event = Draft::new(kind, Ref::instance(id), message, cause);
    event.detail = (!asked && !exit.tail.is_empty()).then(|| exit.tail.clone());
    recorded.events.push(event);
    let next = Instance { phase: Phase::Exited, exit: Some(exit), since: now, cause: cause.clone(), ..seen.clone() };
    recorded.changes.push(Change::Put(Record::Instance(id.clone(), Box::new(next))));
    down(view, id, seen.incarnation, cause, now, &mut recorded.changes);
    recorded
}
