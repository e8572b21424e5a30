//! Which machines are launched: those that are missing, and those that replace others on purpose.

use super::capacity::{batch, has_hint, kept, wanted, wanted_with_hints};
use super::cloud_view::CloudView;
use super::placement::{Pools, has_waited};
use super::round::{BOOT, CAPACITY, Round};
use regrow_model::machines::{Machine, MachinePhase, Market, Notice, PoolId};
use regrow_model::{Digest, Name};
use std::collections::BTreeSet;
use std::time::Duration;

/// Launches under way at a time: EC2's burst for RunInstances.
const LAUNCHING_MAX: usize = 5;
/// After a pool has refused, missing machines come on demand for so long: there is no time to try all pools.
const FALLBACK: Duration = Duration::from_secs(30);
/// From so many failed boots in a row, machines are launched one at a time, with a wait that doubles.
const FAILED_BOOTS_MAX: u32 = 3;
const BOOT_WAIT: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(600));
/// A machine moves for its price only after it has served for so long.
const SETTLED: Duration = Duration::from_secs(600);

struct Launch {
    version: Digest,
    market: Market,
    pool: PoolId,
    replaces: Option<Name>,
}

pub(super) fn missing(round: &mut Round<'_>, seen: &CloudView) {
    let state = &round.state;
    let has_prices = seen.has_asked_prices || state.pools.iter().any(|pool| pool.spot_price.is_some());
    if state.spec().capacity.spot.is_some() && !has_prices {
        return;
    }
    while let Some(launch) = next(round) {
        record(round, launch);
    }
}

/// Reports why machines are missing.
pub(super) fn report(round: &mut Round<'_>) {
    let state = &round.state;
    let is_short = state.machines.values().filter(|machine| machine.serves()).count() < wanted(state);
    let refusals: Option<Vec<_>> = state.pools.iter().map(|pool| pool.refusals.get(&Market::OnDemand)).collect();
    let refusal =
        refusals.and_then(|all| all.first().map(|first| format!("all types and subnets refuse: {}", first.why)));
    let boots = state.failed_boots.as_ref().filter(|failed| failed.count >= FAILED_BOOTS_MAX && state.target > 0);
    let boots = boots.map(|failed| format!("{} in a row have failed: {}", failed.count, failed.why));
    round.problem(CAPACITY, refusal.filter(|_| is_short));
    round.problem(BOOT, boots);
}

fn next(round: &Round<'_>) -> Option<Launch> {
    let (state, now) = (&round.state, round.now);
    let count = |phases: &[MachinePhase]| state.machines.values().filter(|it| phases.contains(&it.phase)).count();
    let may_boot = state.failed_boots.as_ref().filter(|failed| failed.count >= FAILED_BOOTS_MAX).is_none_or(|failed| {
        has_waited(failed, BOOT_WAIT, now) && count(&[MachinePhase::Launching, MachinePhase::Booting]) == 0
    });
    if wanted(state) == 0 || !may_boot || count(&[MachinePhase::Launching]) >= LAUNCHING_MAX {
        return None;
    }
    let kept = kept(state, now);
    let pools = Pools { state, kept: kept.values().copied().collect(), now };
    let mut movable = kept.iter().filter(|(name, machine)| machine.serves() && round.node(name).holds.is_none());
    let (good, may_change) = (state.good.unwrap_or(state.version), !round.facts.is_paused);
    let is_untried = good != state.version && state.failure.is_none();
    // A new version is tried on one machine. Until that serves, what is missing comes from the good version.
    if is_untried && may_change && !kept.values().any(|machine| machine.version == state.version) {
        let old = movable.clone().next().map(|(name, machine)| (*name, *machine));
        if old.is_some() || kept.len() < wanted(state) {
            return place(&pools, state.version, old, false);
        }
    }
    if kept.len() < wanted_with_hints(state, &kept, now) {
        // After an interruption there is time for one boot only, and the next pool may be about to run out too.
        let is_interrupted = state.machines.values().any(|it| it.notice.interruption.is_some());
        return place(&pools, good, None, is_interrupted || pools.has_refused_spot(FALLBACK));
    }
    let replacing = state.machines.values().filter(|it| it.replaces.is_some() && it.phase <= MachinePhase::Serving);
    let under_way = replacing.count() + count(&[MachinePhase::Draining, MachinePhase::Leaving]);
    if !may_change || is_untried || under_way >= batch(state) {
        return None;
    }
    let spot = pools.spot();
    let (name, old) = movable.find(|(_, machine)| should_move(&pools, spot, machine, good))?;
    place(&pools, good, Some((name, old)), false)
}

/// `spot`: the pool that the next spot instance would get.
fn should_move(pools: &Pools<'_>, spot: Option<&PoolId>, machine: &Machine, version: Digest) -> bool {
    let (on_demand, base) = on_demand(pools);
    let is_settled = pools.now.since(machine.since) >= SETTLED && !pools.kept.iter().any(|it| has_hint(it, pools.now));
    let is_misplaced = match machine.market {
        Market::OnDemand => on_demand > base && spot.is_some(),
        Market::Spot if on_demand < base => pools.on_demand().is_some(),
        Market::Spot => {
            is_settled && spot.is_some_and(|other| *other != machine.pool && pools.is_better(other, &machine.pool))
        }
    };
    machine.version != version || pools.state.pool(&machine.pool).is_none() || is_misplaced
}

/// How many machines are on demand, and how many must be.
fn on_demand(pools: &Pools<'_>) -> (usize, usize) {
    let capacity = &pools.state.spec().capacity;
    let base = capacity.spot.as_ref().map_or(usize::MAX, |_| capacity.on_demand_base as usize);
    (pools.kept.iter().filter(|machine| machine.market == Market::OnDemand).count(), base)
}

/// Chooses the market and the pool. Either market stands in for the other.
fn place(pools: &Pools<'_>, version: Digest, old: Option<(&Name, &Machine)>, is_urgent: bool) -> Option<Launch> {
    let (count, base) = on_demand(pools);
    let staying = count - usize::from(old.is_some_and(|(_, old)| old.market == Market::OnDemand));
    let spot = pools.spot().map(|pool| (Market::Spot, pool));
    let on_demand = pools.on_demand().map(|pool| (Market::OnDemand, pool));
    let (market, pool) = if staying < base || is_urgent { on_demand.or(spot) } else { spot.or(on_demand) }?;
    Some(Launch { version, market, pool: pool.clone(), replaces: old.map(|(name, _)| name.clone()) })
}

/// Writes the intent.
fn record(round: &mut Round<'_>, Launch { version, market, pool, replaces }: Launch) {
    let (group, now, state) = (&round.facts.group, round.now, &mut round.state);
    let name = loop {
        state.launches += 1;
        // The time is in it because a restored store counts the same launches again.
        let digest = Digest::of_json(&(&state.cluster, group, state.launches, now));
        let name = Name::new(&format!("{group}-{}", digest.short())).expect("the group's name leaves room");
        if !state.machines.contains_key(&name) && !state.refused.contains(&name) {
            break name;
        }
    };
    let max_price = state.spec().capacity.spot.as_ref().and_then(|spot| spot.max_price);
    let cause = state.cause.clone();
    let machine = Machine {
        phase: MachinePhase::Launching,
        since: now,
        version,
        pool,
        market,
        max_price: max_price.filter(|_| market == Market::Spot),
        id: None,
        address: None,
        replaces,
        is_set_up: false,
        registered: BTreeSet::new(),
        failing: None,
        notice: Notice::default(),
        cause,
    };
    state.machines.insert(name, machine);
}
