//! What the answers of the cloud change in a group's state.

use super::cloud::{BootJob, Call, CloudError, CloudErrorKind, Instance, InstanceState, Reply, TargetHealth};
use super::cloud_view::CloudView;
use super::round::{Round, UNKNOWN};
use super::{lifecycle, pool_history};
use regrow_model::Name;
use regrow_model::event::EventKind;
use regrow_model::machines::{Machine, MachinePhase, Market, Notice};
use std::collections::BTreeSet;

/// Transient failures in a row that make a problem.
const FAILURES_REPORTED: u32 = 4;
/// So many failures take half a minute, in which a new instance profile or security group has reached all of EC2.
const LAGGING_FAILURES_MAX: u32 = 6;

/// Messages that wait to be deleted. Those that are forgotten come again.
const MESSAGES_MAX: usize = 200;

/// Unknown instances that a message names.
const NAMED_MAX: usize = 5;

/// The result of a call.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) call: Call,
    pub(super) result: Result<Reply, CloudError>,
    /// How often the call has failed in a row.
    pub(super) failures: u32,
}

pub(super) fn take(round: &mut Round<'_>, seen: &mut CloudView, Answer { call, result, failures }: Answer) {
    match result {
        Ok(reply) => {
            round.problem(call.purpose(), None);
            replied(round, seen, call, reply);
        }
        Err(error) => failed(round, seen, &call, error, failures),
    }
}

/// In every round, because zones are asked for only once, and a commit can fail.
pub(super) fn record_zones(round: &mut Round<'_>, seen: &CloudView) {
    if let Some(zones) = &seen.zones {
        round.state.pools.iter_mut().for_each(|pool| pool.zone = zones.get(&pool.id.subnet).cloned());
    }
}

fn replied(round: &mut Round<'_>, seen: &mut CloudView, call: Call, reply: Reply) {
    let phase = |round: &Round<'_>, name: &Name| round.state.machines.get(name).map(|machine| machine.phase);
    match (call, reply) {
        (Call::Launch(name), Reply::Launched(id)) if phase(round, &name) == Some(MachinePhase::Launching) => {
            launched(round, &name, id);
        }
        (Call::Terminate(id), Reply::Terminated(state)) => {
            let name = round.state.machines.iter().find(|(_, it)| it.id.as_ref() == Some(&id)).map(|it| it.0.clone());
            let is_gone = |name: &Name| {
                state.map_or(seen.is_long_missing(name, round.now), |state| state == InstanceState::Terminated)
            };
            name.filter(is_gone).into_iter().for_each(|name| lifecycle::terminated(round, &name));
        }
        (Call::Register(group, ids), Reply::Done) => {
            let new = ids.into_iter().map(|id| (id, TargetHealth::Unhealthy("it was just added".to_owned())));
            seen.health.entry(group).or_default().extend(new);
        }
        (Call::Deregister(group, ids), Reply::Done) => {
            if let Some(health) = seen.health.get_mut(&group) {
                health.extend(ids.iter().map(|id| (id.clone(), TargetHealth::Draining)));
            }
            let is_named = |machine: &&mut Machine| machine.id.as_ref().is_some_and(|id| ids.contains(id));
            for machine in round.state.machines.values_mut().filter(is_named) {
                // Requests in flight get their time from now on.
                if machine.registered.remove(&group) && machine.phase == MachinePhase::Draining {
                    machine.since = round.now;
                }
            }
        }
        (Call::List(_), Reply::Listed(instances, next_page)) => {
            seen.pages.extend(instances);
            seen.next_page = next_page;
            if seen.next_page.is_none() {
                listed(round, seen);
            }
        }
        (Call::Health(group), Reply::Health(health)) => {
            seen.deleted.remove(&group);
            seen.health.insert(group, health);
        }
        (Call::Status(_, ids), Reply::Status(mut statuses)) => {
            let known = BTreeSet::from_iter(round.state.machines.values().flat_map(|machine| &machine.id));
            seen.statuses.retain(|id, _| known.contains(id));
            seen.statuses.extend(ids.iter().map(|id| (id.clone(), Some(statuses.remove(id).unwrap_or_default()))));
        }
        (Call::Receive, Reply::Received(messages)) => {
            seen.messages.extend(messages);
            seen.messages.drain(..seen.messages.len().saturating_sub(MESSAGES_MAX));
        }
        (Call::Acknowledge(receipts), Reply::Done) => seen.messages.retain(|it| !receipts.contains(&it.receipt)),
        (Call::Zones, Reply::Zones(zones)) => seen.zones = Some(zones),
        (Call::Prices, Reply::Prices(prices)) => {
            let Some(zones) = &seen.zones else { return };
            for pool in &mut round.state.pools {
                let key = zones.get(&pool.id.subnet).map(|zone| (pool.id.instance_type.clone(), zone.clone()));
                pool.spot_price = key.and_then(|key| prices.get(&key).copied());
            }
            seen.has_asked_pools = true;
        }
        (Call::Load, Reply::Load(load)) => seen.load = Some(load),
        (Call::SetUp(name), Reply::SetUp(job)) if phase(round, &name) == Some(MachinePhase::Booting) => match job {
            BootJob::Running => {}
            BootJob::Succeeded => round.machine(&name).is_set_up = true,
            BootJob::Failed(why) => lifecycle::fail_boot(round, &name, &format!("its on_boot job failed: {why}")),
        },
        // The machine has moved on since.
        _ => {}
    }
}

fn failed(round: &mut Round<'_>, seen: &mut CloudView, call: &Call, error: CloudError, failures: u32) {
    let is_lasting = failures >= FAILURES_REPORTED;
    let (is_final, is_problem) = match error.kind {
        CloudErrorKind::Transient => (false, is_lasting),
        CloudErrorKind::Internal => (is_lasting, is_lasting),
        CloudErrorKind::Lagging => (failures >= LAGGING_FAILURES_MAX, is_lasting),
        CloudErrorKind::Credentials => (false, true),
        CloudErrorKind::NoCapacity | CloudErrorKind::Denied | CloudErrorKind::Invalid => (true, true),
    };
    match call {
        Call::Launch(name) if is_final => return lifecycle::refuse_launch(round, name, &error),
        Call::List(_) => (seen.next_page, seen.pages) = (None, Vec::new()),
        Call::Zones | Call::Prices => seen.has_asked_pools |= is_final || is_lasting,
        Call::Load => seen.load = None,
        Call::Health(group) if error.kind == CloudErrorKind::Invalid => _ = seen.deleted.insert(group.clone()),
        Call::Status(_, ids) if is_problem => {
            ids.iter().for_each(|id| _ = seen.statuses.entry(id.clone()).or_default())
        }
        _ => {}
    }
    if is_problem {
        round.problem(call.purpose(), Some(error.why));
    }
}

fn launched(round: &mut Round<'_>, name: &Name, id: String) {
    round.enter(name, MachinePhase::Booting);
    let machine = round.machine(name);
    machine.id = Some(id);
    let (pool, market) = (machine.pool.clone(), machine.market);
    round.pool(&pool).map(|pool| pool.refusals.remove(&market));
    round.machine_event(EventKind::Launched, name, &format!("launched: {market}, {pool}"));
}

/// Compares a complete listing with the state.
fn listed(round: &mut Round<'_>, seen: &mut CloudView) {
    let (mut found, mut unknown) = (BTreeSet::new(), BTreeSet::new());
    seen.stopped.clear();
    for instance in std::mem::take(&mut seen.pages) {
        let is_alive = !matches!(instance.state, InstanceState::ShuttingDown | InstanceState::Terminated);
        let known = instance.machine.as_ref().and_then(|name| Some((name, round.state.machines.get(name)?)));
        match (known.filter(|(_, machine)| machine.id.as_ref().is_none_or(|id| *id == instance.id)), &instance.machine)
        {
            (Some((name, _)), _) => {
                follow(round, name, &instance);
                seen.stopped.extend((instance.state == InstanceState::Stopped).then(|| name.clone()));
                found.insert(name.clone());
            }
            (None, Some(name)) if is_alive && known.is_none() && round.state.refused.contains(name) => {
                take_late(round, name, &instance);
                found.insert(name.clone());
            }
            (None, _) => unknown.extend(is_alive.then_some(instance.id)),
        }
    }
    let now = round.now;
    let missing = round.state.machines.iter().filter(|(name, machine)| machine.id.is_some() && !found.contains(*name));
    let missing = missing.map(|(name, _)| (name.clone(), seen.missing_since.get(name).copied().unwrap_or(now)));
    seen.missing_since = missing.collect();
    for name in seen.missing_since.keys().filter(|name| seen.is_long_missing(name, now)) {
        lifecycle::lose(round, name, "EC2 does not list it any more");
    }
    // One listing may be stale, so it takes two.
    let is_sure = |id: &&String| seen.unknown.contains(*id) || round.state.unknown.contains(*id);
    round.state.unknown = unknown.iter().filter(is_sure).cloned().collect();
    (seen.unknown, seen.listed_at) = (unknown, Some(now));
    let ids: Vec<&str> = round.state.unknown.iter().take(NAMED_MAX).map(String::as_str).collect();
    let why = format!(
        "{} with this group's tags that it does not know: {}; they are left running, terminate them in EC2",
        round.state.unknown.len(),
        ids.join(", ")
    );
    round.problem(UNKNOWN, (!ids.is_empty()).then_some(why));
}

fn follow(round: &mut Round<'_>, name: &Name, instance: &Instance) {
    if round.machine(name).phase == MachinePhase::Launching {
        launched(round, name, instance.id.clone());
    }
    match instance.state {
        InstanceState::Running if instance.address.is_some() => round.machine(name).address = instance.address.clone(),
        InstanceState::Pending | InstanceState::Running | InstanceState::Stopped => {}
        InstanceState::ShuttingDown | InstanceState::Terminated => {
            let reason = instance.reason.as_deref().unwrap_or("no reason is given");
            let (now, machine) = (round.now, round.machine(name));
            if reason.starts_with("Server.Spot") && machine.notice.interruption.is_none() {
                machine.notice.interruption = Some(now);
                pool_history::interrupted(round, name);
            }
            // EC2 can accept a launch, and then find that it has no machine. That is no fault of the version.
            let machine = round.machine(name).clone();
            if machine.phase == MachinePhase::Booting
                && matches!(reason, "Server.InsufficientInstanceCapacity" | "Server.InternalError")
            {
                pool_history::refused(round, &machine, reason);
                round.enter(name, MachinePhase::Terminating);
            }
            lifecycle::lose(round, name, &format!("EC2 has terminated it: {reason}"));
            if instance.state == InstanceState::Terminated {
                lifecycle::terminated(round, name);
            }
        }
    }
}

/// An instance of a launch that was given up: a call that was under way, or one of a leader that was paused.
fn take_late(round: &mut Round<'_>, name: &Name, instance: &Instance) {
    let Some(pool) = round.state.pools.first().map(|pool| pool.id.clone()) else { return };
    let machine = Machine {
        phase: MachinePhase::Terminating,
        since: round.now,
        version: round.state.version,
        pool,
        market: Market::OnDemand,
        max_price: None,
        id: Some(instance.id.clone()),
        address: None,
        replaces: None,
        is_set_up: false,
        registered: BTreeSet::new(),
        failing: None,
        notice: Notice::default(),
        maintenance: None,
        has_data: false,
        cause: round.state.cause.clone(),
    };
    round.state.machines.insert(name.clone(), machine);
    round.machine_event(EventKind::Stopping, name, "is terminated: it appeared after its launch was given up");
}
