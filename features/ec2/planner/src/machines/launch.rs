//! Which machines are launched: those that are missing, and those that replace others on purpose.

use super::capacity::{batch, kept, wanted, wanted_with_hints};
use super::cloud_view::CloudView;
use super::placement::Pools;
use super::pool_history::has_waited;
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
    let lacks_prices = state.spec().capacity.spot.is_some() && state.pools.iter().all(|pool| pool.spot_price.is_none());
    let lacks_zones = seen.needs_zones(state) && state.pools.iter().all(|pool| pool.zone.is_none());
    if (lacks_prices || lacks_zones) && !seen.has_asked_pools {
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
        // One that serves without a check is still on trial. When it has passed, the failures are forgotten.
        let is_on_trial = |it: &Machine| it.phase < MachinePhase::Serving || it.serves() && it.since > failed.at;
        has_waited(failed, BOOT_WAIT, now) && !state.machines.values().any(is_on_trial)
    });
    if wanted(state) == 0 || !may_boot || count(&[MachinePhase::Launching]) >= LAUNCHING_MAX {
        return None;
    }
    let kept = kept(state, now);
    let pools = Pools::new(state, kept.values().copied(), now);
    let movable = kept.iter().filter(|(name, machine)| machine.serves() && round.node(name).holds.is_none());
    let (good, may_change) = (state.good.unwrap_or(state.version), !round.facts.is_paused);
    let is_untried = good != state.version && state.failure.is_none();
    // A new version is tried on one machine. Until that serves, what is missing comes from the good version.
    if is_untried && may_change && !kept.values().any(|machine| machine.version == state.version) {
        let old = movable.clone().next();
        if old.is_some() || kept.len() < wanted(state) {
            let others = old.map_or_else(|| pools.clone(), |(_, machine)| pools.without(machine));
            return place(&others, state.version, old.map(|(name, _)| *name), false);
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
    // Machines that are alike get the same answer.
    let mut asked = BTreeSet::new();
    let mut movable = movable.map(|(name, machine)| (*name, *machine, urge(&pools, machine, good)));
    movable.find_map(|(name, old, urge)| {
        let others = asked.insert((&old.pool, old.market, urge)).then(|| pools.without(old))?;
        let launch = place(&others, good, Some(name), false)?;
        // A zone in which nothing serves may be down, so one machine tries it.
        let may_enter = under_way == 0 || pools.serves_in_zone(&launch.pool);
        (may_enter && is_worth_it(&others, old, urge, &launch)).then_some(launch)
    })
}

/// How readily a machine that serves is replaced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urge {
    /// Only if it is in the wrong market or zone.
    Stay,
    /// Also for a better pool.
    MayMove,
    MustMove,
}

fn urge(pools: &Pools<'_>, machine: &Machine, version: Digest) -> Urge {
    if machine.version != version || machine.maintenance.is_some() || pools.state.pool(&machine.pool).is_none() {
        Urge::MustMove
    } else if pools.now.since(machine.since) >= SETTLED && !pools.has_hints() {
        Urge::MayMove
    } else {
        Urge::Stay
    }
}

/// `others`: without the old machine.
fn is_worth_it(others: &Pools<'_>, old: &Machine, urge: Urge, new: &Launch) -> bool {
    let is_better = match (old.market, new.market) {
        (Market::OnDemand, Market::OnDemand) => false,
        (Market::OnDemand, Market::Spot) => !others.is_below_base(),
        (Market::Spot, Market::OnDemand) => others.is_below_base(),
        (Market::Spot, Market::Spot) => urge == Urge::MayMove && others.is_better(&new.pool, &old.pool),
    };
    let keeps_base = new.market == Market::OnDemand || !others.is_below_base();
    let evens_zones =
        keeps_base && !others.has_hints() && others.is_crowded(&old.pool) && !others.is_crowded(&new.pool);
    urge == Urge::MustMove || is_better || evens_zones
}

/// Chooses the market and the pool. Either market stands in for the other.
fn place(pools: &Pools<'_>, version: Digest, replaces: Option<&Name>, is_urgent: bool) -> Option<Launch> {
    let spot = pools.spot().map(|pool| (Market::Spot, pool));
    let on_demand = pools.on_demand().map(|pool| (Market::OnDemand, pool));
    let (market, pool) = if pools.is_below_base() || is_urgent { on_demand.or(spot) } else { spot.or(on_demand) }?;
    Some(Launch { version, market, pool: pool.clone(), replaces: replaces.cloned() })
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
        maintenance: None,
        has_data: false,
        cause,
    };
    state.machines.insert(name, machine);
}
