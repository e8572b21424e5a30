//! Which capacity pool gets the next machine, and which pools rest.

use super::round::Round;
use regrow_backoff::Backoff;
use regrow_model::event::EventKind;
use regrow_model::machines::{CapacityPool, Failures, Machine, MachineGroupState, MachinePhase, Market, PoolId};
use regrow_model::spec::{Spot, Strategy};
use regrow_model::{Name, Time};
use std::time::Duration;

/// How long a pool gets no spot instances after one, two, three and more interruptions within [`HISTORY`], in minutes.
const REST_MINUTES: [u64; 4] = [2, 10, 30, 60];
const HISTORY: Duration = Duration::from_secs(3 * 3_600);
/// Interruptions or refusals that are this close together count as one.
const SAME_INTERRUPTION: Duration = Duration::from_secs(120);
const SAME_REFUSAL: Duration = Duration::from_secs(10);
/// The wait after a refusal doubles from the first of these to the second.
const REFUSAL_WAIT: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(240));
/// How long other pools are preferred after a failed boot.
const AVOIDED_FOR: Duration = Duration::from_secs(3_600);
/// With `price-capacity-optimized`, each recent interruption adds this part to a pool's price.
const INTERRUPTION_SURCHARGE: f64 = 0.05;
/// A machine moves to another pool if that costs less than this part of its own.
const WORTH_MOVING: f64 = 0.95;

/// The pools as they stand for the next launch.
pub(super) struct Pools<'a> {
    pub(super) state: &'a MachineGroupState,
    /// The machines that stay.
    pub(super) kept: Vec<&'a Machine>,
    pub(super) now: Time,
}

impl<'a> Pools<'a> {
    /// The first type that has an open pool, in the subnet with the fewest machines.
    pub(super) fn on_demand(&self) -> Option<&'a PoolId> {
        let open = self.state.pools.iter().filter(|pool| self.is_open(pool, Market::OnDemand));
        // If boots have failed in all of them, the one in which that is longest ago.
        let failed_boot = open.clone().map(|pool| self.failed_boot(pool)).min()?;
        let mut open = open.filter(|pool| self.failed_boot(pool) == failed_boot).peekable();
        let kind = &open.peek()?.id.instance_type;
        let in_subnet = |id: &&PoolId| self.kept.iter().filter(|machine| machine.pool.subnet == id.subnet).count();
        open.map(|pool| &pool.id).filter(|id| id.instance_type == *kind).min_by_key(in_subnet)
    }

    /// Of the best pools, the one with the fewest spot instances.
    pub(super) fn spot(&self) -> Option<&'a PoolId> {
        self.best().into_iter().map(|pool| &pool.id).min_by_key(|id| self.count(id))
    }

    /// Whether a spot instance is better off in another pool. `kept` has it.
    pub(super) fn is_better(&self, other: &PoolId, own: &PoolId) -> bool {
        let Some(spot) = &self.state.spec().capacity.spot else { return false };
        if self.best().iter().any(|pool| pool.id == *own) {
            return self.count(own) > self.count(other) + 1;
        }
        let price = |id| self.state.pool(id).and_then(|pool| self.weighted_price(pool, spot));
        let by_price = matches!(spot.strategy, Strategy::LowestPrice | Strategy::PriceCapacityOptimized);
        by_price && price(other).zip(price(own)).is_some_and(|(other, own)| other < own * WORTH_MOVING)
    }

    /// Whether any pool has refused a spot instance within some time.
    pub(super) fn has_refused_spot(&self, within: Duration) -> bool {
        let mut refusals = self.state.pools.iter().filter_map(|pool| pool.refusals.get(&Market::Spot));
        refusals.any(|refusal| self.now.since(refusal.at) < within)
    }

    fn count(&self, id: &PoolId) -> usize {
        self.kept.iter().filter(|machine| machine.market == Market::Spot && machine.pool == *id).count()
    }

    /// The pools that spot instances are spread over, the best first.
    fn best(&self) -> Vec<&'a CapacityPool> {
        let spec = self.state.spec();
        let Some(spot) = &spec.capacity.spot else { return Vec::new() };
        let usable = |pool: &'a CapacityPool| {
            let price = pool.spot_price.filter(|price| spot.max_price.is_none_or(|max| *price <= max))?;
            let saves = spec.ec2.on_demand_prices.get(&pool.id.instance_type).is_none_or(|list| price < *list);
            let is_open = self.is_open(pool, Market::Spot)
                && rest_end(pool, self.now).is_none()
                && self.failed_boot(pool).is_none();
            let risk = match spot.strategy {
                Strategy::CapacityOptimized => recent(pool, self.now),
                Strategy::LowestPrice | Strategy::Diversified | Strategy::PriceCapacityOptimized => 0,
            };
            (saves && is_open).then_some(((self.has_hint(pool), risk), self.weighted_price(pool, spot)?, pool))
        };
        let mut ranked: Vec<_> = self.state.pools.iter().filter_map(usable).collect();
        ranked.sort_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
        let default = if spot.strategy == Strategy::Diversified { usize::MAX } else { 1 };
        ranked.into_iter().map(|(.., pool)| pool).take(spot.pools.map_or(default, |count| count as usize)).collect()
    }

    fn weighted_price(&self, pool: &CapacityPool, spot: &Spot) -> Option<f64> {
        let surcharge = if spot.strategy == Strategy::PriceCapacityOptimized { INTERRUPTION_SURCHARGE } else { 0.0 };
        Some(pool.spot_price?.dollars() * (1.0 + surcharge * recent(pool, self.now) as f64))
    }

    /// A subnet can be broken while EC2 still launches into it.
    fn failed_boot(&self, pool: &CapacityPool) -> Option<Time> {
        pool.failed_boot.filter(|at| self.now.since(*at) < AVOIDED_FOR)
    }

    /// A spare is of little use in the pool that is at risk.
    fn has_hint(&self, pool: &CapacityPool) -> bool {
        self.kept.iter().any(|machine| super::capacity::has_hint(machine, self.now) && machine.pool == pool.id)
    }

    /// After a refusal a pool waits, and is then tried with one machine.
    fn is_open(&self, pool: &CapacityPool, market: Market) -> bool {
        let Some(refusal) = pool.refusals.get(&market) else { return true };
        let is_trial = |it: &Machine| it.phase == MachinePhase::Launching && it.market == market && it.pool == pool.id;
        has_waited(refusal, REFUSAL_WAIT, self.now) && !self.state.machines.values().any(is_trial)
    }
}

/// Until when a pool rests; `None` if it does not.
pub(super) fn rest_end(pool: &CapacityPool, now: Time) -> Option<Time> {
    let minutes = REST_MINUTES[pool.interruptions.len().min(REST_MINUTES.len()).checked_sub(1)?];
    Some(pool.interruptions.last()?.after(Duration::from_secs(60 * minutes))).filter(|end| *end > now)
}

/// Whether a wait is over that doubles with each failure, from the first time to the second.
pub(super) fn has_waited(failures: &Failures, (first, longest): (Duration, Duration), now: Time) -> bool {
    now.since(failures.at) >= Backoff::new(first, longest).after(failures.count)
}

pub(super) fn failures(count: u32, why: &str, at: Time) -> Failures {
    Failures { count, at, why: why.to_owned() }
}

/// Counts the interruption of a machine against its pool.
pub(super) fn interrupted(round: &mut Round<'_>, name: &Name) {
    let (now, Machine { pool: id, cause, .. }) = (round.now, round.machine(name).clone());
    let Some(pool) = round.pool(&id) else { return };
    if pool.interruptions.last().is_some_and(|last| now.since(*last) < SAME_INTERRUPTION) {
        return;
    }
    pool.interruptions.retain(|at| now.since(*at) < HISTORY);
    pool.interruptions.push(now);
    if let (count @ 2.., Some(end)) = (pool.interruptions.len(), rest_end(pool, now)) {
        let message = format!("{id} has interrupted {count} times, and rests until {}", end.utc());
        round.event(EventKind::MachineNotice, message, &cause);
    }
}

/// Counts a refused launch against its pool.
pub(super) fn refused(round: &mut Round<'_>, machine: &Machine, why: &str) {
    let now = round.now;
    let Some(pool) = round.pool(&machine.pool) else { return };
    let before = pool.refusals.get(&machine.market);
    let count = before.map_or(1, |before| before.count.saturating_add(u32::from(now.since(before.at) >= SAME_REFUSAL)));
    if pool.refusals.insert(machine.market, failures(count, why, now)).is_none() {
        let message = format!("no {} machine of {}: {why}", machine.market, machine.pool);
        round.event(EventKind::LaunchRefused, message, &machine.cause);
    }
}

fn recent(pool: &CapacityPool, now: Time) -> usize {
    pool.interruptions.iter().filter(|at| now.since(**at) < HISTORY).count()
}
