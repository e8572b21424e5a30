//! Which machines are drained: those that EC2 takes away, those that were replaced, and those that are too many.

use super::capacity::{kept, wanted, wanted_with_hints};
use super::lifecycle::{LEAVE_TIME, ends_within};
use super::round::Round;
use super::zones::ZoneCounts;
use regrow_model::Name;
use regrow_model::event::EventKind;
use regrow_model::machines::{Machine, MachinePhase, Market};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// The time in which the agent of a new machine reports a notice that came while it booted.
const NOTICE_LAG: Duration = Duration::from_secs(6);

pub(super) fn excess(round: &mut Round<'_>) {
    while let Some((name, why)) = interrupted(round).or_else(|| replaced(round)).or_else(|| surplus(round)) {
        round.machine(&name).cause = round.state.cause.clone();
        round.machine_event(EventKind::Draining, &name, &format!("is drained: {why}"));
        round.enter(&name, MachinePhase::Draining);
    }
    let machines = &mut round.state.machines;
    let active = machines.iter().filter(|(_, machine)| machine.phase <= MachinePhase::Serving);
    let active: BTreeSet<Name> = active.map(|(name, _)| name.clone()).collect();
    machines.values_mut().for_each(|machine| _ = machine.replaces.take_if(|old| !active.contains(old)));
}

/// The machine that EC2 takes first, as soon as the others are enough or there is just the time left to drain it.
fn interrupted(round: &Round<'_>) -> Option<(Name, &'static str)> {
    let state = &round.state;
    let doomed = state.machines.iter().filter(|(_, machine)| is_up(machine) && machine.notice.interruption.is_some());
    let mut doomed = Vec::from_iter(doomed);
    if doomed.is_empty() {
        return None;
    }
    doomed.sort_by_key(|(_, machine)| machine.notice.interruption);
    let serving = state.machines.values().filter(|machine| machine.serves());
    let (count, lasting, zones_allow) = (serving.clone().count(), lasting(round), zones_allow(round, serving));
    doomed.into_iter().find_map(|(name, machine)| {
        let has_balancer = !machine.registered.is_empty();
        let needs = LEAVE_TIME + if has_balancer { state.spec().drain.0 } else { Duration::ZERO };
        // One that still boots may have to bridge the time until its own replacement serves.
        let is_covered =
            if machine.serves() { count > wanted(state) && zones_allow(machine) } else { lasting >= wanted(state) };
        match is_covered {
            true => Some((name.clone(), "it is interrupted, and its replacement serves")),
            false => ends_within(machine, needs, round.now).then(|| (name.clone(), "it is about to be interrupted")),
        }
    })
}

/// Tells whether one of the `counted` machines can go. If the zones need it, it stays while others are on their way.
fn zones_allow<'a>(round: &'a Round<'_>, counted: impl Iterator<Item = &'a Machine>) -> impl Fn(&Machine) -> bool {
    let (state, spread) = (&round.state, ZoneCounts::of(&round.state, counted));
    let is_coming =
        |it: &Machine| it.phase < MachinePhase::Serving || it.serves() && round.now.since(it.since) < NOTICE_LAG;
    let has_coming = state.machines.values().any(is_coming);
    move |machine| !has_coming || spread.can_spare(&machine.pool, state)
}

/// A machine that others have taken the place of. A failed one does not wait for the whole group, which may have more.
fn replaced(round: &Round<'_>) -> Option<(Name, &'static str)> {
    let (state, kept) = (&round.state, kept(&round.state, round.now));
    if kept.len() == state.machines.len() {
        return None;
    }
    let zones_allow = zones_allow(round, state.machines.values().filter(|machine| lasts(round, machine)));
    let has_enough = lasting(round) > wanted(state);
    let all_booted = kept.len() >= wanted(state) && kept.values().all(|it| it.phase == MachinePhase::Serving);
    let is_awaited = |name: &Name| kept.values().any(|new| new.replaces.as_ref() == Some(name) && !lasts(round, new));
    let may_go = |name: &Name, machine: &Machine| match machine.serves() {
        true => has_enough && !is_awaited(name) && zones_allow(machine),
        false => all_booted,
    };
    let mut others = state.machines.iter().filter(|(name, machine)| {
        !kept.contains_key(name)
            && is_up(machine)
            && machine.notice.interruption.is_none()
            && round.node(name).holds.is_none()
    });
    let (name, _) = others.find(|(name, machine)| may_go(name, machine)).filter(|_| !round.facts.is_paused)?;
    Some((name.clone(), "it is replaced"))
}

fn surplus(round: &Round<'_>) -> Option<(Name, &'static str)> {
    let (state, kept) = (&round.state, kept(&round.state, round.now));
    if kept.len() <= wanted_with_hints(state, &kept, round.now) {
        return None;
    }
    let on_demand = kept.values().filter(|machine| machine.market == Market::OnDemand).count();
    let has_fill = on_demand > state.spec().capacity.on_demand_base as usize;
    let spread = ZoneCounts::of_lasting(state, kept.values().copied(), round.now);
    let keep_rank = |machine: &Machine| {
        let price = state.pool(&machine.pool).and_then(|pool| pool.spot_price);
        let is_dear = (machine.market == Market::OnDemand) == has_fill;
        let is_current = Some(machine.version) == state.good;
        let is_base = machine.market == Market::OnDemand && !has_fill;
        let zone = Reverse(spread.count(&machine.pool));
        (
            machine.failing.is_none(),
            is_current || !machine.serves(),
            is_base,
            zone,
            machine.serves(),
            !is_dear,
            Reverse(price),
            Reverse(machine.since),
        )
    };
    let free = kept.iter().filter(|(name, _)| round.node(name).holds.is_none());
    let (name, machine) = free.min_by_key(|(_, machine)| keep_rank(machine))?;
    // A launch cannot be called back: it is terminated when its instance is known.
    let may_go =
        is_up(machine) && (!machine.serves() || lasting(round) >= wanted(state) + usize::from(lasts(round, machine)));
    (may_go && !round.facts.is_paused).then(|| ((*name).clone(), "the group has more machines than it needs"))
}

fn lasting(round: &Round<'_>) -> usize {
    round.state.machines.values().filter(|machine| lasts(round, machine)).count()
}

/// Whether a machine serves and has no notice, not even one that its agent has yet to read.
fn lasts(round: &Round<'_>, machine: &Machine) -> bool {
    let gets_notices = machine.market == Market::Spot
        && (round.state.spec_of(machine).join.is_some() || round.state.spec().ec2.queue.is_some());
    let is_known = !gets_notices || round.now.since(machine.since) >= NOTICE_LAG;
    machine.serves() && machine.notice.interruption.is_none() && is_known
}

fn is_up(machine: &Machine) -> bool {
    matches!(machine.phase, MachinePhase::Booting | MachinePhase::Serving)
}
