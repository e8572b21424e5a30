//! How many machines a group needs, and which ones count.

use regrow_model::machines::{Machine, MachineGroupState, MachinePhase};
use regrow_model::{Name, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a rebalance hint keeps a spare. Most hints are followed by no interruption.
const HINT_LIFE: Duration = Duration::from_secs(15 * 60);

/// Machines that must serve.
pub(super) fn wanted(state: &MachineGroupState) -> usize {
    if state.target == 0 { 0 } else { (state.target + state.spec().capacity.spare) as usize }
}

/// The same with a spare for each hint. A spare's own hint adds none.
pub(super) fn wanted_with_hints(state: &MachineGroupState, kept: &BTreeMap<&Name, &Machine>, now: Time) -> usize {
    wanted(state) + kept.values().filter(|machine| has_hint(machine, now)).count().min(wanted(state))
}

pub(super) fn has_hint(machine: &Machine, now: Time) -> bool {
    machine.notice.rebalance.is_some_and(|at| now.since(at) < HINT_LIFE)
}

/// The machines that the group counts on: they serve or will, and no other is to take their place.
pub(super) fn kept(state: &MachineGroupState, now: Time) -> BTreeMap<&Name, &Machine> {
    let lasts = |(_, it): &(&Name, &Machine)| it.phase <= MachinePhase::Serving && it.notice.interruption.is_none();
    let mut kept: BTreeMap<&Name, &Machine> = state.machines.iter().filter(lasts).collect();
    let has_failed =
        |it: &Machine| it.failing.as_ref().is_some_and(|(at, _)| now.since(*at) >= state.spec().replace_failing.0);
    // When all fail at once, the cause is rarely in the machines: only some are replaced at a time.
    let failed =
        |has_data| kept.iter().filter(move |(_, it)| has_failed(it) && it.has_data == has_data).map(|(name, _)| *name);
    // Those with data stay, so their turn never ends.
    let failed = failed(false).take(batch(state)).chain(failed(true).take(batch(state)));
    let replaced = kept.values().filter(|machine| machine.failing.is_none()).filter_map(|it| it.replaces.as_ref());
    let others: BTreeSet<&Name> = failed.chain(replaced).collect();
    kept.retain(|name, _| !others.contains(name));
    kept
}

/// Machines that are replaced at a time: a quarter of the group.
pub(super) fn batch(state: &MachineGroupState) -> usize {
    wanted(state).div_ceil(4).max(1)
}
