//! Taking an instance away: out of its pools, stopped, and its records removed.

use super::cluster::Cluster;
use super::pool::DrainState;
use super::switchover::{self, SwitchoverState};
use crate::proxies::drain;
use crate::roster::Member;
use crate::service::endpoint;
use regrow_model::desired::{Assignment, Goal};
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::EndpointState;
use regrow_model::plan::{Disruption, Held, Rule};
use regrow_model::{CauseId, InstanceId, Plan, Planned, Ref, spec};
use regrow_plan::record;
use std::time::Duration;

/// Takes an instance away for good, one step: tell it to leave, wait, remove what is left of it. `others`: how many
/// others of its group serve.
pub(super) fn remove(cluster: &mut Cluster<'_>, member: &Member<'_>, others: u32, why: &str, cause: Option<&CauseId>) {
    match member.assignment.goal {
        goal if !member.is_live() && would_leave_gap(cluster, member) => {
            if goal == Goal::Run {
                stop(cluster, member, why);
            }
        }
        _ if !member.is_live() => {
            let planned = deleted(cluster, member);
            cluster.plan.actions.push(planned);
        }
        Goal::Run => {
            let cause = cause.unwrap_or(&member.assignment.cause);
            let planned = retire(cluster, member, why, cause, false);
            cluster.plan.actions.push(planned);
        }
        Goal::Drain => drain(cluster, member, others),
        Goal::Stop => {}
    }
}

/// Slots with data go from the highest down. A group that grows again meanwhile keeps the slots that it still has, so a
/// higher one would run in the place of the one with the data.
fn would_leave_gap(cluster: &Cluster<'_>, member: &Member<'_>) -> bool {
    let group = cluster.view.groups.get(&member.id.group);
    let is_highest = cluster.roster.members(&member.id.group).last().is_none_or(|last| last.id == member.id);
    let has_numbered_data = match group {
        Some(group) => group.spec.has_data() && group.spec.placement.per_node.is_none(),
        None => !member.assignment.workload.data_locations().is_empty(),
    };
    has_numbered_data && !is_highest
}

/// Tells an instance to go. Through its pools when it is in any; an instance that takes no traffic is stopped without
/// further ado: waiting for a template that refuses to change would keep what is broken for ever.
///
/// `doubted`: it is alive, and the only thing against it is that its checks fail.
pub(super) fn retire(cluster: &Cluster<'_>, member: &Member<'_>, why: &str, cause: &CauseId, doubted: bool) -> Planned {
    let pooled = member.endpoint.is_some_and(|(_, endpoint)| endpoint.state == EndpointState::Passing);
    let leaving = if member.is_primary() {
        switchover::stop_primary(cluster.view, member, cluster.roster.members(&member.id.group), |_| true)
    } else {
        let goal = if pooled { Goal::Drain } else { Goal::Stop };
        Assignment { goal, ..Assignment::clone(member.assignment) }
    };
    let next = Assignment { cause: cause.clone(), at: cluster.now, ..leaving };
    let verb = if next.goal == Goal::Drain { "drain" } else { "stop" };
    let mut planned = put(member, next, format!("{verb} {}: {why}", member.id));
    planned.disrupts =
        Some(Disruption { group: member.id.group.clone(), instance: member.id.clone(), destroys_alive: doubted });
    planned
}

/// Leads an instance that drains to its stop.
///
/// Two writes, so that `drain` is counted from when the last pool let go and not from the last reload of a template
/// that changes all the time: first the assignment is written again, then, `drain` later, the goal becomes stop. An
/// assignment that is newer than the endpoint's `draining` is the one of the first write.
///
/// A guard that refuses to empty a pool would make a group of one unchangeable; where the group's floor allows its
/// absence the guard is waited for no longer than `drain`. Nor is it by the first of a group all of whose instances
/// leave: they were told to when fewer were wanted.
pub(super) fn drain(cluster: &mut Cluster<'_>, member: &Member<'_>, others: u32) {
    if let Some(successor) = &member.assignment.successor {
        return await_switchover(cluster, member, successor);
    }
    let group = cluster.view.groups.get(&member.id.group);
    let spec = group.map(|group| &group.spec).or_else(|| {
        let status = cluster.view.group_status.get(&member.id.group);
        status.and_then(|status| status.good.as_ref()).map(|good| &good.group.spec)
    });
    let linger = spec.map_or(Duration::ZERO, |spec| spec.drain.0);
    let floor = group.map_or(0, |group| spec::Group::floor(&group.spec));
    let Some((service, endpoint)) = member.endpoint.filter(|(_, endpoint)| endpoint.state != EndpointState::Down)
    else {
        return stop(cluster, member, "it is not in rotation");
    };
    if endpoint.state != EndpointState::Draining {
        return hold(&mut cluster.plan, member, format!("its node has not yet taken it out of {service}"), None);
    }
    let left_at = match cluster.pools().hold(service, endpoint.revision) {
        DrainState::Unread => endpoint.since,
        DrainState::Guarded(_) if others >= floor || is_first_of_leavers(cluster, member) => endpoint.since,
        DrainState::Guarded(why) | DrainState::Held(why) => {
            return hold(&mut cluster.plan, member, why, None);
        }
        DrainState::LetGo if member.assignment.revision > endpoint.revision => member.assignment.at,
        DrainState::LetGo => {
            let next = Assignment { at: cluster.now, ..Assignment::clone(member.assignment) };
            let planned = put(member, next, format!("{} is out of rotation", member.id));
            cluster.plan.actions.push(planned);
            return;
        }
    };
    if let Some((why, until)) = drain::hold(cluster.view, service, endpoint, cluster.now) {
        cluster.plan.recheck(until);
        return hold(&mut cluster.plan, member, why, Some(until));
    }
    let until = left_at.after(linger);
    if cluster.now >= until {
        return stop(cluster, member, "it is out of rotation");
    }
    let why = format!("requests in progress have up to {}", regrow_plan::span(linger));
    hold(&mut cluster.plan, member, why, Some(until));
    cluster.plan.recheck(until);
}

fn await_switchover(cluster: &mut Cluster<'_>, member: &Member<'_>, successor: &InstanceId) {
    match SwitchoverState::of(cluster, member) {
        SwitchoverState::Done => stop(cluster, member, "another instance is the primary"),
        SwitchoverState::Failed => stop(cluster, member, "its switchover has failed"),
        SwitchoverState::Running { until } => {
            hold(&mut cluster.plan, member, format!("it waits for the switchover to {successor}"), Some(until));
            cluster.plan.recheck(until);
        }
    }
}

/// Whether all of a group leave, and this is the first of them. A guard then waits for somebody to take their place, and
/// nobody can come before one of them has gone.
fn is_first_of_leavers(cluster: &Cluster<'_>, member: &Member<'_>) -> bool {
    let members = cluster.roster.members(&member.id.group);
    members.iter().all(|member| member.assignment.goal == Goal::Drain)
        && members.first().is_some_and(|first| first.id == member.id)
}

fn stop(cluster: &mut Cluster<'_>, member: &Member<'_>, why: &str) {
    let next = Assignment { goal: Goal::Stop, at: cluster.now, ..Assignment::clone(member.assignment) };
    let planned = put(member, next, format!("stop {}: {why}", member.id));
    cluster.plan.actions.push(planned);
}

fn hold(plan: &mut Plan, member: &Member<'_>, why: String, until: Option<regrow_model::Time>) {
    plan.held.push(Held {
        object: Ref::instance(member.id),
        what: format!("stop {}", member.id),
        rule: Rule::Drain,
        why,
        until,
    });
}

/// Writes an assignment.
pub(super) fn put(member: &Member<'_>, next: Assignment, why: String) -> Planned {
    let cause = next.cause.clone();
    let changes = vec![Change::Put(Record::Assignment(member.id.clone(), Box::new(next)))];
    record(Ref::instance(member.id), changes, why, &cause)
}

/// Removes every record of an instance whose process is gone.
fn deleted(cluster: &Cluster<'_>, member: &Member<'_>) -> Planned {
    let cause = &member.assignment.cause;
    let mut changes = vec![Change::Delete(Key::Assignment(member.id.clone()))];
    if member.instance.is_some() {
        changes.push(Change::Delete(Key::Instance(member.id.clone())));
    }
    for (id, service, _) in cluster.roster.endpoints_of(member.id) {
        endpoint::delete(&mut changes, service, id, cause, cluster.now);
    }
    record(Ref::instance(member.id), changes, format!("{} is gone", member.id), cause)
}
