//! Which capacity pool gets the next machine: first the zone with the fewest machines, then the best pool in it.

use super::capacity::has_hint;
use super::pool_history::{has_waited, recent, rest_end};
use super::zones::ZoneCounts;
use regrow_model::Time;
use regrow_model::machines::{CapacityPool, Machine, MachineGroupState, MachinePhase, Market, PoolId};
use regrow_model::spec::{Spot, Strategy};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The wait after a refusal doubles from the first of these to the second.
const REFUSAL_WAIT: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(240));
/// How long other pools are preferred after a failed boot.
const AVOIDED_FOR: Duration = Duration::from_secs(3_600);
/// With `price-capacity-optimized`, each recent interruption adds this part to a pool's price.
const INTERRUPTION_SURCHARGE: f64 = 0.05;
/// A machine moves to another pool if that costs less than this part of its own.
const WORTH_MOVING: f64 = 0.95;

/// The pools as they stand for the next launch.
#[derive(Clone)]
pub(super) struct Pools<'a> {
    pub(super) state: &'a MachineGroupState,
    pub(super) now: Time,
    /// The machines that stay, by pool and by zone.
    counts: BTreeMap<(&'a PoolId, Market), usize>,
    spread: ZoneCounts<'a>,
    /// The pools of machines that are moving to another zone. They count in both, because a move can be called off.
    vacated: Vec<&'a PoolId>,
    serving: ZoneCounts<'a>,
    /// A spare is of little use in a pool that is at risk.
    hinted: BTreeSet<&'a PoolId>,
    /// Zones in which machines have failed, and none serves.
    down: BTreeSet<&'a str>,
    /// The pools that each zone's spot instances are spread over, the best first.
    best: Vec<&'a PoolId>,
}

impl<'a> Pools<'a> {
    pub(super) fn new(
        state: &'a MachineGroupState,
        kept: impl Iterator<Item = &'a Machine> + Clone,
        now: Time,
    ) -> Pools<'a> {
        let mut pools = Pools {
            state,
            now,
            counts: BTreeMap::new(),
            spread: ZoneCounts::of_lasting(state, kept.clone(), now),
            serving: ZoneCounts::of(state, state.machines.values().filter(|machine| machine.serves())),
            hinted: kept.clone().filter(|machine| has_hint(machine, now)).map(|machine| &machine.pool).collect(),
            vacated: Vec::new(),
            down: BTreeSet::new(),
            best: Vec::new(),
        };
        for machine in kept {
            *pools.counts.entry((&machine.pool, machine.market)).or_default() += 1;
            if let Some(old) = machine.replaces.as_ref().and_then(|name| state.machines.get(name))
                && old.serves()
                && old.notice.interruption.is_none()
                && pools.spread.zone(&old.pool) != pools.spread.zone(&machine.pool)
            {
                pools.spread.change(&old.pool, 1);
                pools.vacated.push(&old.pool);
            }
        }
        let failing = state.machines.values().filter(|machine| machine.failing.is_some()).map(|machine| &machine.pool);
        let failed = state.pools.iter().filter(|pool| pools.failed_boot(pool).is_some()).map(|pool| &pool.id);
        let down = failing.chain(failed).filter(|pool| !pools.serves_in_zone(pool));
        pools.down = down.filter_map(|pool| pools.spread.zone(pool)).collect();
        pools.best = state.spec().capacity.spot.iter().flat_map(|spot| pools.rank(spot)).collect();
        pools
    }

    /// The same for the replacement of a machine.
    pub(super) fn without(&self, machine: &'a Machine) -> Pools<'a> {
        let mut others = self.clone();
        others.counts.entry((&machine.pool, machine.market)).and_modify(|count| *count -= 1);
        others.spread.change(&machine.pool, -isize::from(!has_hint(machine, self.now)));
        // Staying in its zone is safe, however those moves end.
        let nearby = self.vacated.iter().filter(|pool| self.spread.zone(pool) == self.spread.zone(&machine.pool));
        nearby.for_each(|pool| others.spread.change(pool, -1));
        others
    }

    /// In the emptiest zone the first type that has an open pool, in the subnet with the fewest machines.
    pub(super) fn on_demand(&self) -> Option<&'a PoolId> {
        let open = self.state.pools.iter().filter(|pool| self.is_open(pool, Market::OnDemand));
        let rank = |pool: &&CapacityPool| {
            let kind = self.state.spec().ec2.types.iter().position(|kind| *kind == pool.id.instance_type);
            let in_subnet = self.count(|other, _| other.subnet == pool.id.subnet);
            // If boots have failed in all of them, the one in which that is longest ago.
            (self.failed_boot(pool), self.zone_rank(&pool.id), kind, in_subnet)
        };
        open.min_by_key(rank).map(|pool| &pool.id)
    }

    /// In the emptiest zone, the one of its best pools with the fewest spot instances. `None`: that zone has none.
    pub(super) fn spot(&self) -> Option<&'a PoolId> {
        let emptiest = self.zone_rank(self.in_emptiest_zone()?);
        let zone = self.spread.zone(self.best.iter().find(|pool| self.zone_rank(pool) == emptiest)?);
        self.best.iter().copied().filter(|pool| self.spread.zone(pool) == zone).min_by_key(|pool| self.spot_count(pool))
    }

    /// Whether another machine in this pool would go to a zone that has more than others.
    pub(super) fn is_crowded(&self, pool: &PoolId) -> bool {
        self.in_emptiest_zone().is_some_and(|other| self.zone_rank(other) < self.zone_rank(pool))
    }

    /// Whether a spot instance is better off in another pool. It is not among the counts.
    pub(super) fn is_better(&self, other: &PoolId, own: &PoolId) -> bool {
        let Some(spot) = &self.state.spec().capacity.spot else { return false };
        if self.best.contains(&own) && pools_per_zone(spot) > 1 {
            return self.spread.zone(own) == self.spread.zone(other) && self.spot_count(own) > self.spot_count(other);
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

    pub(super) fn has_hints(&self) -> bool {
        !self.hinted.is_empty()
    }

    pub(super) fn serves_in_zone(&self, pool: &PoolId) -> bool {
        self.serving.count(pool) > 0
    }

    /// Whether the next machine must be on demand.
    pub(super) fn is_below_base(&self) -> bool {
        let capacity = &self.state.spec().capacity;
        capacity.spot.is_none() || self.count(|_, market| market == Market::OnDemand) < capacity.on_demand_base as usize
    }

    fn count(&self, is_counted: impl Fn(&PoolId, Market) -> bool) -> usize {
        self.counts.iter().filter(|((pool, market), _)| is_counted(pool, *market)).map(|(_, count)| count).sum()
    }

    fn spot_count(&self, pool: &PoolId) -> usize {
        self.counts.get(&(pool, Market::Spot)).copied().unwrap_or(0)
    }

    /// The zone with the lowest gets the next machine.
    fn zone_rank(&self, pool: &PoolId) -> (bool, usize) {
        (self.spread.zone(pool).is_none_or(|zone| self.down.contains(zone)), self.spread.count(pool))
    }

    /// Of the pools that can take a machine in either market.
    fn in_emptiest_zone(&self) -> Option<&'a PoolId> {
        let is_usable = |pool: &&CapacityPool| self.is_open(pool, Market::OnDemand) && self.failed_boot(pool).is_none();
        let on_demand = self.state.pools.iter().filter(is_usable).map(|pool| &pool.id);
        on_demand.chain(self.best.iter().copied()).min_by_key(|pool| self.zone_rank(pool))
    }

    fn rank(&self, spot: &Spot) -> Vec<&'a PoolId> {
        let spec = self.state.spec();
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
            (saves && is_open).then_some((
                (self.hinted.contains(&pool.id), risk),
                self.weighted_price(pool, spot)?,
                pool,
            ))
        };
        let mut ranked: Vec<_> = self.state.pools.iter().filter_map(usable).collect();
        ranked.sort_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
        let mut taken = BTreeMap::<_, usize>::new();
        let is_among_best = |pool: &&PoolId| {
            let count = taken.entry(self.spread.zone(pool)).or_default();
            *count += 1;
            *count <= pools_per_zone(spot)
        };
        ranked.into_iter().map(|(.., pool)| &pool.id).filter(is_among_best).collect()
    }

    fn weighted_price(&self, pool: &CapacityPool, spot: &Spot) -> Option<f64> {
        let surcharge = if spot.strategy == Strategy::PriceCapacityOptimized { INTERRUPTION_SURCHARGE } else { 0.0 };
        Some(pool.spot_price?.dollars() * (1.0 + surcharge * recent(pool, self.now) as f64))
    }

    /// A subnet can be broken while EC2 still launches into it.
    fn failed_boot(&self, pool: &CapacityPool) -> Option<Time> {
        pool.failed_boot.filter(|at| self.now.since(*at) < AVOIDED_FOR)
    }

    /// After a refusal a pool waits, and is then tried with one machine.
    fn is_open(&self, pool: &CapacityPool, market: Market) -> bool {
        let Some(refusal) = pool.refusals.get(&market) else { return true };
        let is_trial = |it: &Machine| it.phase == MachinePhase::Launching && it.market == market && it.pool == pool.id;
        has_waited(refusal, REFUSAL_WAIT, self.now) && !self.state.machines.values().any(is_trial)
    }
}

fn pools_per_zone(spot: &Spot) -> usize {
    spot.pools.map_or(if spot.strategy == Strategy::Diversified { usize::MAX } else { 1 }, |count| count as usize)
}
