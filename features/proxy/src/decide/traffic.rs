//! Requests, errors and latency of routes and their instances. HAProxy's own counters start again at each reload.

use super::history::MINUTE_MS;
use super::latency::{Latencies, TimedResponses};
use super::rotation::endpoint_of;
use super::stat::{Stat, Subject};
use regrow_model::{Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;

/// The minutes that [`Series::recent`] sums up.
pub const RECENT_MINUTES: u64 = 5;
/// The minutes that [`Traffic::erring_routes`] judges: the one that has just begun, and a whole one.
const ERRING_MINUTES: u64 = 2;
/// The minutes that are kept of a route.
const KEPT_MINUTES: u64 = 60;

/// The traffic of one node, or the sum of all.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Traffic {
    /// When it was read.
    pub at: Time,
    /// By name.
    pub routes: BTreeMap<Name, RouteTraffic>,
    /// The nodes that are not in the sum, and why.
    pub missing: BTreeMap<Name, String>,
}

/// The traffic of a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RouteTraffic {
    /// With the requests that the proxy has answered itself.
    pub all: Series,
    /// By instance or registered endpoint.
    pub instances: BTreeMap<String, Series>,
}

/// Figures over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TrafficSeries")]
pub struct Series {
    /// Requests and connections in progress.
    pub active: u64,
    /// Since the agent started.
    pub total: Counts,
    /// By minutes since the Unix epoch. Those without requests are left out.
    pub minutes: BTreeMap<u64, Counts>,
}

/// The figures of some requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RequestCounts")]
pub struct Counts {
    /// Requests, or connections of a TCP route.
    pub requests: u64,
    /// Those with a status of 500 or above, or without an answer.
    pub errors: u64,
    /// The sum of the times until the responses of instances began.
    pub response_ms: u64,
    /// Those times.
    #[serde(default)]
    pub latencies: Latencies,
}

/// Adds up the readings of one node.
#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) traffic: Traffic,
    /// The worker of the last reading; `None`: there was none.
    worker: Option<u32>,
    counters: BTreeMap<(Name, Subject), (u64, u64)>,
    timed: TimedResponses,
}

impl Counts {
    fn of(requests: u64, errors: u64, latencies: Latencies) -> Counts {
        Counts { requests, errors, response_ms: latencies.sum_ms(), latencies }
    }
}

impl AddAssign<&Counts> for Counts {
    fn add_assign(&mut self, other: &Counts) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.response_ms += other.response_ms;
        self.latencies += &other.latencies;
    }
}

impl Series {
    /// The sum of the last [`RECENT_MINUTES`].
    pub fn recent(&self, now: Time) -> Counts {
        let mut sum = Counts::default();
        self.last(RECENT_MINUTES, now).for_each(|counts| sum += &counts);
        sum
    }

    /// Each minute of the last hour, the oldest first.
    pub fn hour(&self, now: Time) -> impl Iterator<Item = Counts> {
        self.last(KEPT_MINUTES, now)
    }

    fn last(&self, minutes: u64, now: Time) -> impl Iterator<Item = Counts> {
        let end = now.0 / MINUTE_MS + 1;
        (end.saturating_sub(minutes)..end).map(|minute| self.minutes.get(&minute).cloned().unwrap_or_default())
    }

    fn count(&mut self, counts: Counts, active: u64, now: Time) {
        let minutes = (counts != Counts::default()).then(|| (now.0 / MINUTE_MS, counts.clone()));
        self.add(Series { active, total: counts, minutes: minutes.into_iter().collect() });
    }

    fn add(&mut self, other: Series) {
        self.active += other.active;
        self.total += &other.total;
        other.minutes.into_iter().for_each(|(minute, counts)| *self.minutes.entry(minute).or_default() += &counts);
    }

    fn begin_reading(&mut self, kept_minutes: u64, now: Time) {
        self.active = 0;
        self.minutes.retain(|minute, _| minute + kept_minutes > now.0 / MINUTE_MS);
    }
}

impl Traffic {
    /// The routes that have responded to most of their latest requests with errors.
    pub fn erring_routes(&self) -> BTreeSet<Name> {
        let is_erring = |route: &RouteTraffic| {
            let mut sum = Counts::default();
            route.all.last(ERRING_MINUTES, self.at).for_each(|counts| sum += &counts);
            sum.errors * 2 > sum.requests
        };
        self.routes.iter().filter(|(_, route)| is_erring(route)).map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn add(&mut self, other: Traffic) {
        for (name, other) in other.routes {
            let route = self.routes.entry(name).or_default();
            route.all.add(other.all);
            other.instances.into_iter().for_each(|(name, series)| route.instances.entry(name).or_default().add(series));
        }
    }
}

impl Recorder {
    /// Takes in a reading. The first one only sets the base, because the worker may have counted for days.
    ///
    /// Returns the new traffic of each route that has some.
    pub(crate) fn record(
        &mut self,
        worker: u32,
        stats: &[Stat],
        timed: TimedResponses,
        now: Time,
    ) -> BTreeMap<Name, Counts> {
        let mut added = BTreeMap::new();
        let (last_worker, before) = (self.worker.replace(worker), std::mem::take(&mut self.counters));
        self.forget_old(stats, now);
        let mut by_route = BTreeMap::<Name, Latencies>::new();
        let mut by_server = self.take_latencies(timed, last_worker.map(|last| last == worker));
        by_server.iter().for_each(|((route, _), new)| *by_route.entry(route.clone()).or_default() += new);
        // The rows of a backend's servers come before its own.
        let mut counted_twice = (Counts::default(), 0);
        for (name, stat) in of_routes(stats) {
            let (key, counters) = ((name.clone(), stat.of.clone()), (stat.requests, stat.errors));
            let (requests, errors) = match last_worker {
                None => counters,
                Some(last) => {
                    before.get(&key).copied().filter(|it| last == worker && it.0 <= stat.requests).unwrap_or_default()
                }
            };
            self.counters.insert(key, counters);
            let (requests, errors) = (stat.requests - requests, stat.errors.saturating_sub(errors));
            let route = self.traffic.routes.entry(name.clone()).or_default();
            match &stat.of {
                Subject::WaitingRoom | Subject::Once | Subject::Buffer => {
                    counted_twice.0 += &Counts::of(requests, errors, Latencies::default());
                    counted_twice.1 += stat.active;
                }
                Subject::Server(server) => {
                    let latencies = by_server.remove(&(name.clone(), server.clone())).unwrap_or_default();
                    let series = route.instances.entry(endpoint_of(server).to_owned()).or_default();
                    series.count(Counts::of(requests, errors, latencies), stat.active, now);
                }
                Subject::Backend => {
                    let (twice, waiting) = std::mem::take(&mut counted_twice);
                    let counts = Counts::of(
                        requests.saturating_sub(twice.requests),
                        errors.saturating_sub(twice.errors),
                        by_route.remove(name).unwrap_or_default(),
                    );
                    route.all.count(counts.clone(), stat.active.saturating_sub(waiting), now);
                    added.extend((counts != Counts::default()).then(|| (name.clone(), counts)));
                }
            }
        }
        added
    }

    /// The responses of each server since the last reading, if there was one.
    fn take_latencies(
        &mut self,
        timed: TimedResponses,
        is_same_worker: Option<bool>,
    ) -> BTreeMap<(Name, String), Latencies> {
        let before = std::mem::replace(&mut self.timed, timed);
        let Some(is_same_worker) = is_same_worker else { return BTreeMap::new() };
        let base = |server| if is_same_worker { before.get(server) } else { None };
        self.timed.iter().map(|(server, after)| (server.clone(), Latencies::between(base(server), after))).collect()
    }

    fn forget_old(&mut self, stats: &[Stat], now: Time) {
        let mut known: BTreeMap<&Name, BTreeSet<&str>> = BTreeMap::new();
        for (name, stat) in of_routes(stats) {
            let endpoints = known.entry(name).or_default();
            if let Subject::Server(name) = &stat.of {
                endpoints.insert(endpoint_of(name));
            }
        }
        self.traffic.at = now;
        self.traffic.routes.retain(|name, _| known.contains_key(name));
        for (name, route) in &mut self.traffic.routes {
            route.all.begin_reading(KEPT_MINUTES, now);
            route.instances.values_mut().for_each(|series| series.begin_reading(RECENT_MINUTES, now));
            route
                .instances
                .retain(|endpoint, series| known[name].contains(endpoint.as_str()) || !series.minutes.is_empty());
        }
    }
}

fn of_routes(stats: &[Stat]) -> impl Iterator<Item = (&Name, &Stat)> {
    stats.iter().filter_map(|stat| Some((stat.backend.route()?, stat)))
}
