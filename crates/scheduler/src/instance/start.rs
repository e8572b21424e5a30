//! Starting a life.

use crate::lifecycle::{at_most_one, once};
use crate::release_files::awaited_by_instance;
use crate::roster::{Member, Roster};
use crate::service::endpoint;
use crate::substitute::uses_port;
use crate::{data, network};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Endpoint, EndpointState, HookState, Instance, Moment, Phase};
use regrow_model::{Action, InstanceId, Key, Name, Planned, Ref, Time, View, desired};
use std::collections::BTreeMap;

/// Starts the assigned life, with its intent. An intent that is written already is not written again.
///
/// `None` when nobody knows any more what the instance's version is: its group is gone, and so will it be.
pub(super) fn assigned(view: &View, member: &Member<'_>, now: Time) -> Option<Planned> {
    let (id, assignment) = (member.id, member.assignment);
    let group = of_version(view, &id.group, assignment)?;
    let cause = &assignment.cause;
    let intent = if member.life().is_none() { starting(group, id, assignment, now) } else { Vec::new() };
    let is_closed = network::has_closed_ports(view, id, assignment);
    let listens = is_closed || group.spec.service.is_some() || uses_port(&group.spec);
    Some(Planned {
        object: Ref::instance(id),
        action: Action::Start {
            instance: id.clone(),
            incarnation: assignment.incarnation,
            workload: Box::new(assignment.workload.clone()),
            data: data::check_of(view, id, assignment).map(Box::new),
            listen: listens.then(|| (endpoint_address(group, assignment), assignment.port)),
            closed_port: is_closed.then_some(assignment.port),
            at_most_once: group.spec.once && member.life().is_some(),
        },
        why: match (assignment.incarnation, member.life()) {
            (_, Some(_)) => format!("{id} is starting"),
            (life, None) if life == 1 || group.spec.once => format!("{id} is scheduled here"),
            (life, None) => format!("{id} is started again, incarnation {life}"),
        },
        cause: cause.clone(),
        disrupts: None,
        // A node that was cut off may not have seen yet that the instance went to another one.
        given: must_not_double(view, id).then(|| Key::Assignment(id.clone())).into_iter().collect(),
        intent,
        events: Vec::new(),
    })
}

/// The intent that the leader writes with the assignment `next`, if that restarts a process on its worker at once. The worker
/// then starts it without a write through its control node.
///
/// Empty if the worker must decide itself. That includes containers and a life after a failed start: when a start with a
/// written intent fails, the instance has to be stopped before it can move, and that needs a working node.
pub(crate) fn restart_intent(view: &View, ended: &Member<'_>, next: &desired::Assignment, now: Time) -> Vec<Change> {
    let (id, before) = (ended.id, ended.assignment);
    let has_exited = ended.life().is_some_and(|life| life.phase == Phase::Exited && life.error.is_none());
    let has_crashed = has_exited && before.goal == desired::Goal::Run;
    let stays = next.node == before.node && next.version == before.version && !ended.lost && !ended.unreachable;
    let is_plain = next.workload.image().is_none() && !has_data(view, id) && !must_not_double(view, id);
    let is_due = next.not_before <= now && awaited_by_instance(view, id, next).is_none();
    let may_start = has_crashed && stays && is_plain && is_due && view.is_worker(&next.node);
    let group = of_version(view, &id.group, next).filter(|_| may_start);
    group.map(|group| starting(group, id, next, now)).unwrap_or_default()
}

/// The records of a life that is starting: its own, and its endpoint.
fn starting(group: &desired::Group, id: &InstanceId, assignment: &desired::Assignment, now: Time) -> Vec<Change> {
    let hooks = group.spec.hooks.on_boot.iter().map(|_| (Moment::OnBoot, HookState::Waits)).collect();
    let instance = Instance { hooks, ..first_record(assignment, now) };
    let mut changes = vec![Change::Put(Record::Instance(id.clone(), Box::new(instance)))];
    if let Some(service) = &group.spec.service {
        let record = Endpoint {
            role: None,
            node: assignment.node.clone(),
            instance: id.clone(),
            incarnation: assignment.incarnation,
            address: endpoint_address(group, assignment),
            port: assignment.port,
            canary: assignment.canary.map(|share| (share, assignment.version)),
            state: EndpointState::Starting,
            checks: BTreeMap::new(),
            since: now,
            cause: assignment.cause.clone(),
        };
        endpoint::put(&mut changes, service, id, record, now);
    }
    changes
}

/// The first record of an incarnation.
pub(super) fn first_record(assignment: &desired::Assignment, now: Time) -> Instance {
    Instance {
        node: assignment.node.clone(),
        incarnation: assignment.incarnation,
        phase: Phase::Starting,
        version: assignment.version,
        handle: None,
        exit: None,
        error: None,
        awaits_data: false,
        hooks: BTreeMap::new(),
        since: now,
        cause: assignment.cause.clone(),
    }
}

/// Starts the same incarnation again after its exit could not be recorded. This needs no write: the store has the intent.
/// The restart has the cause of that intent, because the exit has no event yet.
///
/// `None`: the instance must wait for the store. Another node may run it by now, or its `on_boot` job cannot run.
pub fn restart_alone(view: &View, node: &Name, id: &InstanceId, why: String, now: Time) -> Option<Planned> {
    let roster = Roster::around(view, node);
    let member = roster.members(&id.group).iter().find(|member| member.id == id)?;
    let is_wanted =
        member.assignment.goal == desired::Goal::Run && member.assignment.node == *node && view.halt.is_none();
    let life = member.life().filter(|life| life.phase == Phase::Running && life.node == *node)?;
    if !is_wanted || must_not_double(view, id) || life.hooks.contains_key(&Moment::OnBoot) {
        return None;
    }
    Some(Planned { why, ..assigned(view, member, now)? })
}

/// A container that is published at one address is reached only there.
pub fn endpoint_address(group: &desired::Group, assignment: &desired::Assignment) -> String {
    let address = group.spec.host_address.filter(|address| !address.is_unspecified());
    address.map_or_else(|| assignment.address.clone(), |address| address.to_string())
}

fn has_data(view: &View, id: &InstanceId) -> bool {
    view.groups.get(&id.group).is_some_and(|group| group.spec.has_data())
}

fn must_not_double(view: &View, id: &InstanceId) -> bool {
    at_most_one::is_set(view, &id.group) || once::is_set(view, &id.group)
}

/// The group as its instance's version wants it: the newest, or the last good one during a change.
pub fn of_version<'a>(view: &'a View, group: &Name, assignment: &desired::Assignment) -> Option<&'a desired::Group> {
    let good = view.group_status.get(group).and_then(|status| status.good.as_ref());
    let good = good.filter(|good| good.version == assignment.version).map(|good| &good.group);
    good.or_else(|| view.groups.get(group).map(|group| &*group.value))
}
