//! Requests, errors and latency of routes and their instances. HAProxy's own counters start again at each reload.

use super::history::MINUTE_MS;
use super::rotation::endpoint_of;
use super::stat::{Stat, Subject};
use regrow_model::{Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;

/// The minutes that [`Series::recent`] sums up.
pub const RECENT_MINUTES: u64 = 5;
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RequestCounts")]
pub struct Counts {
    /// Requests, or connections of a TCP route.
    pub requests: u64,
    /// Those with a status of 500 or above, or without an answer.
    pub errors: u64,
    /// The sum of the times until the responses began, estimated from HAProxy's moving mean.
    pub response_ms: u64,
}

/// Adds up the readings of one node.
#[derive(Default)]
pub(crate) struct Recorder {
    pub(crate) traffic: Traffic,
    /// The worker of the last reading; `None`: there was none.
    worker: Option<u32>,
    counters: BTreeMap<(Name, Subject), (u64, u64)>,
}

impl Counts {
    /// The mean latency, for people.
    pub fn latency(self) -> String {
        match self.response_ms.checked_div(self.requests) {
            None => "-".to_owned(),
            Some(0) => "<1 ms".to_owned(),
            Some(mean) => format!("{mean} ms"),
        }
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.response_ms += other.response_ms;
    }
}

impl Series {
    /// The sum of the last [`RECENT_MINUTES`].
    pub fn recent(&self, now: Time) -> Counts {
        let mut sum = Counts::default();
        self.last(RECENT_MINUTES, now).for_each(|counts| sum += counts);
        sum
    }

    /// Each minute of the last hour, the oldest first.
    pub fn hour(&self, now: Time) -> impl Iterator<Item = Counts> {
        self.last(KEPT_MINUTES, now)
    }

    fn last(&self, minutes: u64, now: Time) -> impl Iterator<Item = Counts> {
        let end = now.0 / MINUTE_MS + 1;
        (end.saturating_sub(minutes)..end).map(|minute| self.minutes.get(&minute).copied().unwrap_or_default())
    }

    fn count(&mut self, counts: Counts, active: u64, now: Time) {
        let minutes = (counts != Counts::default()).then_some((now.0 / MINUTE_MS, counts));
        self.add(Series { active, total: counts, minutes: minutes.into_iter().collect() });
    }

    fn add(&mut self, other: Series) {
        self.active += other.active;
        self.total += other.total;
        other.minutes.into_iter().for_each(|(minute, counts)| *self.minutes.entry(minute).or_default() += counts);
    }

    fn begin_reading(&mut self, kept_minutes: u64, now: Time) {
        self.active = 0;
        self.minutes.retain(|minute, _| minute + kept_minutes > now.0 / MINUTE_MS);
    }
}

impl Traffic {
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
    pub(crate) fn record(&mut self, worker: u32, stats: &[Stat], now: Time) -> BTreeMap<Name, Counts> {
        let mut added = BTreeMap::new();
        let (last_worker, before) = (self.worker.replace(worker), std::mem::take(&mut self.counters));
        self.forget_old(stats, now);
        // The rows of a backend's servers come before its own.
        let (mut counted_twice, mut response_ms) = ((Counts::default(), 0), 0);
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
            let new = Counts { requests, errors, response_ms: requests * stat.response_ms };
            let route = self.traffic.routes.entry(name.clone()).or_default();
            match &stat.of {
                Subject::WaitingRoom | Subject::Once | Subject::Buffer => {
                    counted_twice.0 += new;
                    counted_twice.1 += stat.active;
                }
                Subject::Server(name) => {
                    response_ms += new.response_ms;
                    route.instances.entry(endpoint_of(name).to_owned()).or_default().count(new, stat.active, now);
                }
                Subject::Backend => {
                    let ((twice, waiting), response_ms) =
                        (std::mem::take(&mut counted_twice), std::mem::take(&mut response_ms));
                    let (requests, errors) =
                        (requests.saturating_sub(twice.requests), errors.saturating_sub(twice.errors));
                    let counts = Counts { requests, errors, response_ms };
                    route.all.count(counts, stat.active.saturating_sub(waiting), now);
                    added.extend((counts != Counts::default()).then(|| (name.clone(), counts)));
                }
            }
        }
        added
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
