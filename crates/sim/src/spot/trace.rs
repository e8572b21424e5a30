//! A day of what EC2 does to spot instances, and the least that it could have cost.

use super::cloud::{Cloud, SUBNETS, TYPES};
use super::{MINUTE, Simulation};
use crate::Rng;
use regrow_model::machines::{Market, PoolId};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(24 * 3_600);

/// What goes wrong in a trace. Prices move in all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// Single machines are interrupted, some after a hint. Other hints lead to nothing.
    One,
    /// All spot instances are interrupted at once.
    AllAtOnce,
    /// For two to five hours, the cheapest pool interrupts all that it has every 10 to 30 minutes.
    FlakyPool,
    /// The pools run out within two minutes of each other, and stay empty for two to six hours.
    NoSpot,
    /// Single machines vanish without a notice, at least ten minutes apart.
    LostNotices,
}

/// Something that EC2 does.
#[derive(Clone, Debug)]
pub enum Event {
    /// A pool's price is multiplied.
    Price(PoolId, f64),
    /// Some spot instance is interrupted, with a notice or without. One with a hint comes first.
    InterruptOne(bool),
    /// Some spot instance gets a rebalance hint.
    Hint,
    /// All spot instances of a pool are interrupted.
    InterruptPool(PoolId),
    /// A pool has capacity from now on, or none.
    Capacity(PoolId, bool),
}

/// Events, by their time after the beginning.
pub struct Trace {
    events: Vec<(Duration, Event)>,
    rng: Rng,
}

impl Scenario {
    /// All of them.
    pub const ALL: [Scenario; 5] =
        [Scenario::One, Scenario::AllAtOnce, Scenario::FlakyPool, Scenario::NoSpot, Scenario::LostNotices];
}

impl Trace {
    /// A day for the pools of a simulation.
    pub fn new(seed: u64, scenario: Scenario, simulation: &Simulation) -> Trace {
        let (mut rng, pools) = (Rng::new(!seed), &simulation.cloud.pools);
        let mut minutes = |low: u64, high: u64| Duration::from_secs(rng.between(60 * low, 60 * high));
        let (start, mut events) = (minutes(30, 15 * 60), Vec::new());
        match scenario {
            Scenario::One | Scenario::LostNotices => {
                for hour in (0..21).step_by(4) {
                    let at = HOUR * hour + minutes(10, 180);
                    events.push((at, Event::InterruptOne(scenario == Scenario::One)));
                    events.extend((scenario == Scenario::One).then(|| (at - minutes(0, 10), Event::Hint)));
                    events.extend((scenario == Scenario::One).then(|| (at + minutes(10, 50), Event::Hint)));
                }
            }
            Scenario::AllAtOnce => events.extend(pools.keys().map(|id| (start, Event::InterruptPool(id.clone())))),
            Scenario::FlakyPool => {
                let (cheapest, _) = pools.iter().min_by(|one, other| one.1.0.total_cmp(&other.1.0)).expect("pools");
                let end = start + minutes(120, 300);
                let times = std::iter::successors(Some(start), |at| Some(*at + minutes(10, 30)).filter(|at| *at < end));
                events.extend(times.map(|at| (at, Event::InterruptPool(cheapest.clone()))));
            }
            Scenario::NoSpot => {
                let end = start + minutes(120, 360);
                for id in pools.keys() {
                    let at = start + minutes(0, 2);
                    events.extend([(at, Event::Capacity(id.clone(), false)), (at, Event::InterruptPool(id.clone()))]);
                    events.push((end + minutes(0, 30), Event::Capacity(id.clone(), true)));
                }
            }
        }
        for (id, hour) in pools.keys().flat_map(|id| (0..24).step_by(4).map(move |hour| (id, hour))) {
            let at = HOUR * hour + rng.millis(0, 4 * 3_600_000 - 1);
            events.push((at, Event::Price(id.clone(), rng.between(950, 1_050) as f64 / 1_000.0)));
        }
        events.sort_by_key(|(at, _)| *at);
        Trace { events, rng }
    }

    /// Plays the day. Returns the best cost in hindsight for `base` machines on demand and `spot` others: at every moment
    /// they are in the cheapest pools with capacity that the zones allow, and neither boots nor interruptions cost anything.
    pub fn play(mut self, simulation: &mut Simulation, base: u32, spot: u32) -> f64 {
        let (on_demand, mut best, mut passed) = (TYPES[0].1, 0.0, Duration::ZERO);
        let events = std::mem::take(&mut self.events).into_iter().map(|(at, event)| (at, Some(event)));
        for (at, event) in events.chain([(DAY + 15 * MINUTE, None)]) {
            let is_even = simulation.state().spec().capacity.zones().is_even();
            let share = if is_even { (base + spot).div_ceil(SUBNETS.len() as u32) } else { spot };
            best += (f64::from(base) * on_demand + cheapest(&simulation.cloud, spot, share))
                * (at - passed).as_secs_f64()
                / 3_600.0;
            simulation.pass(at - std::mem::replace(&mut passed, at));
            event.into_iter().for_each(|event| self.happen(simulation, event));
        }
        best
    }

    fn happen(&mut self, simulation: &mut Simulation, event: Event) {
        let (now, cloud) = (simulation.now, &mut simulation.cloud);
        let pick = self.rng.draw() as usize;
        let mut spot: Vec<_> = cloud.running_mut().filter(|vm| vm.market == Market::Spot).collect();
        let any = pick.checked_rem(spot.len());
        match event {
            Event::InterruptOne(has_notice) => {
                let hinted =
                    spot.iter().position(|vm| vm.notice.rebalance.is_some_and(|at| now.since(at) < 10 * MINUTE));
                hinted.or(any).into_iter().for_each(|at| spot[at].interrupt(has_notice, now));
            }
            Event::Hint => any.into_iter().for_each(|at| _ = spot[at].notice.rebalance.get_or_insert(now)),
            Event::InterruptPool(id) => {
                spot.iter_mut().filter(|vm| vm.pool == id).for_each(|vm| vm.interrupt(true, now))
            }
            Event::Price(id, factor) => _ = cloud.pools.entry(id).and_modify(|pool| pool.0 *= factor),
            Event::Capacity(id, has_capacity) => _ = cloud.pools.entry(id).and_modify(|pool| pool.1 = has_capacity),
        }
    }
}

/// Dollars an hour for so many machines, with at most `share` in a zone.
fn cheapest(cloud: &Cloud, count: u32, share: u32) -> f64 {
    let mut prices = SUBNETS.map(|subnet| {
        let open = cloud.pools.iter().filter(|(id, (_, has_capacity))| id.subnet == subnet && *has_capacity);
        open.map(|(_, (price, _))| *price).fold(TYPES[0].1, f64::min)
    });
    prices.sort_by(f64::total_cmp);
    prices.into_iter().flat_map(|price| (0..share).map(move |_| price)).take(count as usize).sum()
}
