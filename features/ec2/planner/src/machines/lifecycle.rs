//! Moves each machine from one phase to the next.

use super::cloud::{CloudError, CloudErrorKind, TargetHealth};
use super::cloud_view::CloudView;
use super::nodes::NodeState;
use super::pool_history;
use super::round::Round;
use regrow_model::event::EventKind;
use regrow_model::machines::{Machine, MachinePhase};
use regrow_model::{Name, Time};
use regrow_plan::span;
use std::time::Duration;

/// The time that a node gets to move its instances before its machine is taken away.
pub(super) const LEAVE_TIME: Duration = Duration::from_secs(15);
/// A terminated machine is forgotten after so long, even if its node is not.
const FORGET_WITHIN: Duration = Duration::from_secs(600);
/// The longest deregistration delay of a target group. A machine does not wait longer for one that gives no answer.
const DEREGISTRATION_MAX: Duration = Duration::from_secs(3_600);

/// Refused launches that are remembered.
const REFUSED_MAX: usize = 200;

/// Whether a machine can serve.
enum Readiness {
    Ready,
    Not(String),
    /// A load balancer has not been asked yet.
    Unknown,
}

pub(super) fn advance(round: &mut Round<'_>, seen: &CloudView) {
    let names: Vec<Name> = round.state.machines.keys().cloned().collect();
    for name in &names {
        take_notice(round, seen, name);
        take_maintenance(round, seen, name);
        round.machine(name).has_data = round.node(name).holds.is_some();
        let (machine, node, now) = (&round.state.machines[name], round.node(name), round.now);
        let (spec, age) = (round.state.spec(), now.since(machine.since));
        // A new leader first looks what has become of it.
        let is_late = seen.listed_at.is_some_and(|at| at.since(machine.since) >= spec.boot_within.0);
        match machine.phase {
            MachinePhase::Launching if is_late => {
                let why = format!("there was no answer within {}", spec.boot_within);
                refuse_launch(round, name, &CloudError { kind: CloudErrorKind::Transient, why });
            }
            MachinePhase::Booting => boot(round, seen, name, is_late),
            MachinePhase::Serving => watch(round, seen, name),
            MachinePhase::Draining => {
                let has_drained = |group: &String| {
                    age >= spec.drain.0 && (seen.has_drained(group, machine) || age >= DEREGISTRATION_MAX)
                };
                let is_drained = machine.registered.is_empty()
                    && round.state.spec_of(machine).ec2.target_groups.iter().all(has_drained);
                if is_drained || node.state == NodeState::Ready && ends_within(machine, LEAVE_TIME, now) {
                    round.enter(name, MachinePhase::Leaving);
                }
            }
            MachinePhase::Leaving if node.state != NodeState::Ready => round.enter(name, MachinePhase::Terminating),
            MachinePhase::Terminated if node.is_forgotten || age >= FORGET_WITHIN => {
                round.state.machines.remove(name);
            }
            MachinePhase::Launching | MachinePhase::Leaving | MachinePhase::Terminating | MachinePhase::Terminated => {}
        }
    }
}

/// Whether EC2 takes a machine away within some time.
pub(super) fn ends_within(machine: &Machine, time: Duration, now: Time) -> bool {
    machine.notice.interruption.is_some_and(|end| now.after(time) >= end)
}

/// Gives up a launch. The next one has another name, and so another client token.
pub(super) fn refuse_launch(round: &mut Round<'_>, name: &Name, error: &CloudError) {
    if round.state.machines.get(name).is_none_or(|machine| machine.phase != MachinePhase::Launching) {
        return;
    }
    let machine = round.state.machines.remove(name).expect("it is there");
    round.state.refused.push(name.clone());
    let excess = round.state.refused.len().saturating_sub(REFUSED_MAX);
    round.state.refused.drain(..excess);
    let is_in_request =
        matches!(error.kind, CloudErrorKind::Invalid | CloudErrorKind::Lagging | CloudErrorKind::Denied);
    if !is_in_request || !fail_version(round, &machine, &error.why) {
        pool_history::refused(round, &machine, &error.why);
    }
}

/// Gives up a machine that has never served.
pub(super) fn fail_boot(round: &mut Round<'_>, name: &Name, why: &str) {
    round.machine_event(EventKind::MachineFailed, name, &format!("did not start: {why}"));
    round.enter(name, MachinePhase::Terminating);
    let machine = round.machine(name).clone();
    if !fail_version(round, &machine, why) {
        count_failed_boot(round, why);
        let now = round.now;
        round.pool(&machine.pool).into_iter().for_each(|pool| pool.failed_boot = Some(now));
    }
}

fn count_failed_boot(round: &mut Round<'_>, why: &str) {
    let count = round.state.failed_boots.as_ref().map_or(0, |failed| failed.count).saturating_add(1);
    round.state.failed_boots = Some(pool_history::failures(count, why, round.now));
}

/// Whether only EC2's status checks can show that a machine has booted.
fn is_unchecked(round: &Round<'_>, machine: &Machine) -> bool {
    let spec = round.state.spec_of(machine);
    spec.join.is_none() && spec.ec2.target_groups.is_empty() && round.state.spec().hooks.on_boot.is_none()
}

/// Such a machine serves as soon as it runs, so its boot can still fail after that.
fn count_early_failure(round: &mut Round<'_>, name: &Name, why: &str) {
    let machine = &round.state.machines[name];
    let is_early = round.now.since(machine.since) < round.state.spec().boot_within.0;
    if is_early && is_unchecked(round, machine) && machine.serves() && machine.notice.interruption.is_none() {
        count_failed_boot(round, why);
    }
}

/// A machine has ended, and nobody here has asked for it.
pub(super) fn lose(round: &mut Round<'_>, name: &Name, why: &str) {
    let machine = round.machine(name);
    match machine.phase {
        MachinePhase::Terminating | MachinePhase::Terminated => return,
        MachinePhase::Booting if machine.notice.interruption.is_none() => return fail_boot(round, name, why),
        MachinePhase::Serving => {
            round.machine(name).cause = round.new_cause();
            round.machine_event(EventKind::MachineFailed, name, &format!("is lost: {why}"));
            count_early_failure(round, name, why);
        }
        MachinePhase::Launching | MachinePhase::Booting | MachinePhase::Draining | MachinePhase::Leaving => {}
    }
    round.enter(name, MachinePhase::Terminating);
}

pub(super) fn terminated(round: &mut Round<'_>, name: &Name) {
    if round.machine(name).phase != MachinePhase::Terminated {
        round.enter(name, MachinePhase::Terminated);
        round.machine_event(EventKind::Terminated, name, "is terminated");
    }
}

/// Returns whether the machine was the trial of a new version, which has now failed.
fn fail_version(round: &mut Round<'_>, machine: &Machine, why: &str) -> bool {
    let newest = round.state.version;
    let Some(good) = round.state.good.filter(|good| *good != newest && machine.version == newest) else { return false };
    if round.state.failure.replace(why.to_owned()).is_none() {
        let message = format!("version {} failed, and the machines stay at {}: {why}", newest.short(), good.short());
        round.event(EventKind::RolledBack, message, &machine.cause);
    }
    true
}

fn take_maintenance(round: &mut Round<'_>, seen: &CloudView, name: &Name) {
    let machine = round.machine(name);
    let Some(status) = seen.status(machine).filter(|status| status.maintenance != machine.maintenance) else { return };
    machine.maintenance.clone_from(&status.maintenance);
    if let Some(what) = &status.maintenance {
        round.machine(name).cause = round.new_cause();
        round.machine_event(EventKind::MachineNotice, name, &format!("has a scheduled event: {what}"));
    }
}

fn take_notice(round: &mut Round<'_>, seen: &CloudView, name: &Name) {
    let (new, now) = (round.node(name).notice.or(seen.notice(&round.state.machines[name])), round.now);
    let Machine { notice: old, phase, .. } = *round.machine(name);
    if phase >= MachinePhase::Terminating || old.interruption.is_some() {
        return;
    }
    let what = match (new.interruption, new.rebalance) {
        (Some(end), _) => format!("is interrupted in {}", span(end.since(now))),
        (None, Some(_)) if old.rebalance.is_none() => "may be interrupted soon: a spare is started".to_owned(),
        (None, _) => return,
    };
    let cause = round.new_cause();
    let machine = round.machine(name);
    (machine.notice, machine.cause) = (new, cause);
    round.machine_event(EventKind::MachineNotice, name, &what);
    if new.interruption.is_some() {
        pool_history::interrupted(round, name);
    }
}

fn boot(round: &mut Round<'_>, seen: &CloudView, name: &Name, is_late: bool) {
    let machine = &round.state.machines[name];
    if own_fault(round, seen, name).is_none() && machine.registered.is_empty() {
        // The intent comes before the call here too.
        round.machine(name).registered = round.state.spec_of(machine).ec2.target_groups.iter().cloned().collect();
    }
    let why = match readiness(round, seen, name) {
        Readiness::Ready => return serve(round, name),
        Readiness::Not(why) => why,
        Readiness::Unknown if round.state.problems.is_empty() => return,
        Readiness::Unknown => "its health in the target group is not known".to_owned(),
    };
    if is_late {
        fail_boot(round, name, &format!("after {}, {why}", round.state.spec().boot_within));
    }
}

fn serve(round: &mut Round<'_>, name: &Name) {
    let Machine { since, version, .. } = *round.machine(name);
    round.machine_event(EventKind::Passing, name, &format!("serves {} after its launch", span(round.now.since(since))));
    round.enter(name, MachinePhase::Serving);
    if !is_unchecked(round, &round.state.machines[name]) {
        round.state.failed_boots = None;
    }
    let pool = round.machine(name).pool.clone();
    round.pool(&pool).into_iter().for_each(|pool| pool.failed_boot = None);
    if version == round.state.version && round.state.good.replace(version).is_some_and(|good| good != version) {
        round.state.failure = None;
        round.forget_failures();
    }
}

fn watch(round: &mut Round<'_>, seen: &CloudView, name: &Name) {
    let machine = &round.state.machines[name];
    let has_lasted = seen.status(machine).is_some_and(|it| it.is_reachable)
        || round.now.since(machine.since) >= round.state.spec().boot_within.0;
    round.state.failed_boots.take_if(|failed| has_lasted && machine.serves() && machine.since > failed.at);
    // A new leader first asks for all that can be wrong with it.
    let is_known = seen.listed_at.is_some() && round.machine(name).id.iter().all(|id| seen.statuses.contains_key(id));
    match (readiness(round, seen, name), round.machine(name).failing.is_some()) {
        (Readiness::Not(why), false) => {
            round.machine(name).cause = round.new_cause();
            round.machine_event(EventKind::Failing, name, &format!("does not serve: {why}"));
            count_early_failure(round, name, &why);
            round.machine(name).failing = Some((round.now, why));
        }
        (Readiness::Ready, true) if is_known => {
            round.machine(name).failing = None;
            round.machine_event(EventKind::Passing, name, "serves again");
        }
        _ => {}
    }
}

fn readiness(round: &Round<'_>, seen: &CloudView, name: &Name) -> Readiness {
    if let Some(why) = own_fault(round, seen, name) {
        return Readiness::Not(why.to_owned());
    }
    let machine = &round.state.machines[name];
    for group in &machine.registered {
        match seen.health.get(group).map(|health| machine.id.as_ref().and_then(|id| health.get(id))) {
            Some(Some(TargetHealth::Healthy)) => {}
            Some(Some(TargetHealth::Unhealthy(why))) => return Readiness::Not(format!("its target group says: {why}")),
            Some(None | Some(TargetHealth::Draining)) => {
                return Readiness::Not("it is not in its target group".to_owned());
            }
            None => return Readiness::Unknown,
        }
    }
    Readiness::Ready
}

/// What keeps a machine from serving, apart from load balancers.
fn own_fault(round: &Round<'_>, seen: &CloudView, name: &Name) -> Option<&'static str> {
    let machine = &round.state.machines[name];
    let (spec, is_new) = (round.state.spec_of(machine), machine.phase == MachinePhase::Booting);
    // A machine that is missing cannot wait for EC2's checks. One that would take the place of others can.
    let displaces = machine.replaces.is_some() || round.state.good.is_some_and(|good| good != machine.version);
    let status = machine.id.as_ref().and_then(|id| seen.statuses.get(id));
    let awaits_check = status.is_none_or(|answer| answer.as_ref().is_some_and(|status| !status.is_reachable));
    if let Some(why) = seen.status(machine).and_then(|status| status.impairment) {
        return Some(why);
    }
    match round.node(name).state {
        _ if seen.stopped.contains(name) => Some("its instance is stopped"),
        _ if machine.address.is_none() => Some("its instance does not run yet"),
        _ if is_new && !machine.is_set_up && round.state.spec().hooks.on_boot.is_some() => {
            Some("its on_boot job has not ended")
        }
        _ if is_new && displaces && awaits_check && is_unchecked(round, machine) => {
            Some("it has not passed EC2's status check")
        }
        _ if spec.join.is_none() => None,
        NodeState::Absent if is_new => Some("its agent has not joined; see /var/log/cloud-init-output.log there"),
        NodeState::Absent | NodeState::Unreachable => Some("its agent does not answer"),
        NodeState::Ready => None,
    }
}
