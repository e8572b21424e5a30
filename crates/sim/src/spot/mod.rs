//! A group of machines in a simulated EC2: the real [`Controller`], with virtual time and a [`Trace`] of what the cloud does.
//!
//! Calls are throttled, answers and commits are lost, listings lag, and the leader changes. What counts is measured in the
//! cloud, not in the controller's state: machines that serve, instances that run, dollars, calls.
//!
//! Assumptions: a machine serves 30 to 60 s after its launch. Its agent reads notices every 5 s, and needs 5 s to stop.

mod cloud;
mod trace;

pub use cloud::{Cloud, Vm};
pub use trace::{Event, Scenario, Trace};

use crate::Rng;
use regrow_ec2_planner::machines::{Call, Controller, GroupView};
use regrow_model::event::Draft;
use regrow_model::machines::{MachineGroupState, MachinePhase};
use regrow_model::{CauseId, Entry, Name, Revision, Time, desired};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// A Monday, 00:00 UTC.
pub const START: Time = Time(1_767_571_200_000);
const MINUTE: Duration = Duration::from_secs(60);
/// Time between two rounds while something is going on. Otherwise it is a minute.
const STEP: Duration = Duration::from_secs(1);
/// How long a cluster has no leader.
const FAILOVER: Duration = Duration::from_secs(8);

/// One group, its controller and its cloud.
pub struct Simulation {
    /// EC2.
    pub cloud: Cloud,
    /// What the store has.
    pub facts: GroupView,
    /// The events that were committed.
    pub events: Vec<Draft>,
    /// The time.
    pub now: Time,
    /// The fewest machines that have served at once. Tests reset it.
    pub fewest_serving: usize,
    /// The same if the fullest zone had been lost at the worst moment.
    pub fewest_without_a_zone: usize,
    /// The most calls in any minute.
    pub most_calls: usize,
    /// Commits that fail, and rounds before which the leader changes, of a thousand.
    pub faults_per_mille: u32,
    controller: Controller,
    calls: VecDeque<Time>,
    busy_until: Time,
    leaderless_until: Time,
    rng: Rng,
}

impl Simulation {
    /// A group with the default settings of the cloud's pools, and these in addition.
    pub fn new(seed: u64, settings: Value) -> Simulation {
        let (mut rng, name) = (Rng::new(seed), |text| Name::new(text).expect("a name"));
        let (cluster, group) = (name("shop"), name("workers"));
        let mut simulation = Simulation {
            cloud: Cloud::new(rng.fork()),
            facts: GroupView { cluster, group, wanted: None, state: None, nodes: BTreeMap::new(), is_paused: false },
            events: Vec::new(),
            now: START,
            fewest_serving: 0,
            fewest_without_a_zone: 0,
            most_calls: 0,
            faults_per_mille: 0,
            controller: Controller::default(),
            calls: VecDeque::new(),
            busy_until: START,
            leaderless_until: START,
            rng,
        };
        simulation.apply(settings);
        simulation
    }

    /// Changes the spec. `settings`: as for [`Simulation::new`]; `image` and `queue` are those of `ec2`.
    pub fn apply(&mut self, mut settings: Value) {
        let image = settings.as_object_mut().and_then(|all| all.remove("image")).unwrap_or(json!("ami-1"));
        let queue = settings.as_object_mut().and_then(|all| all.remove("queue"));
        let prices = BTreeMap::from(cloud::TYPES);
        settings["provider"] = json!("ec2");
        settings["join"] = settings.get("join").cloned().unwrap_or(json!({"store": ["https://store"]}));
        settings["ec2"] = json!({"region": "r-1", "image": image, "types": prices.keys().collect::<Vec<_>>(),
            "subnets": cloud::SUBNETS, "on_demand_prices": prices, "queue": queue});
        let spec = serde_json::from_value(settings).expect("a group");
        let group = desired::MachineGroup { spec, root: "/".to_owned(), replace: 0, cause: CauseId::new(self.now, 0) };
        self.facts.wanted = Some(Entry { revision: Revision(1), value: Arc::new(group) });
    }

    /// The group's record.
    pub fn state(&self) -> &MachineGroupState {
        self.facts.state.as_ref().expect("the group exists")
    }

    /// Lets time pass.
    pub fn pass(&mut self, time: Duration) {
        let end = self.now.after(time);
        self.busy_until = self.now.after(MINUTE / 4);
        while self.now < end {
            self.round();
            let mut machines = self.facts.state.iter().flat_map(|state| state.machines.values());
            let is_launching = machines.any(|machine| machine.phase == MachinePhase::Launching);
            let is_busy = is_launching || self.now < self.busy_until || self.cloud.is_busy(self.now);
            let next = self.now.after(if is_busy { STEP } else { MINUTE }).min(end);
            self.cloud.advance(self.now, next);
            self.now = next;
            let [few, more, most] = self.serving_by_zone();
            self.fewest_serving = self.fewest_serving.min(few + more + most);
            self.fewest_without_a_zone = self.fewest_without_a_zone.min(few + more);
        }
    }

    /// Machines that run, have booted, and are not being drained.
    pub fn serving(&self) -> usize {
        self.cloud.running().filter(|vm| vm.serves(self.now)).count()
    }

    /// The same for each zone, the emptiest first.
    pub fn serving_by_zone(&self) -> [usize; 3] {
        let mut counts = cloud::SUBNETS
            .map(|subnet| self.cloud.running().filter(|vm| vm.pool.subnet == subnet && vm.serves(self.now)).count());
        counts.sort();
        counts
    }

    fn round(&mut self) {
        if self.rng.chance(self.faults_per_mille) && self.now > self.leaderless_until.after(5 * MINUTE) {
            (self.controller, self.leaderless_until) = (Controller::default(), self.now.after(FAILOVER));
            self.busy_until = self.now.after(2 * FAILOVER);
        }
        if self.now < self.leaderless_until {
            return;
        }
        // With a queue, only that tells of notices.
        let has_queue = self.facts.wanted.as_ref().is_some_and(|group| group.spec.ec2.queue.is_some());
        self.facts.nodes = self.cloud.nodes(!has_queue, self.now);
        if let Some(update) = self.controller.decide(&self.facts, self.now) {
            if !update.events.is_empty() {
                self.busy_until = self.now.after(3 * STEP);
            }
            if self.rng.chance(self.faults_per_mille) {
                return;
            }
            let revision = Revision(update.base.0 + 1);
            self.facts.state = update.state.map(|state| Entry { revision, value: state.into() });
            self.events.extend(update.events);
        }
        let Some(state) = self.facts.state.clone() else { return };
        for (name, machine) in state.machines.iter().filter(|(_, machine)| machine.phase >= MachinePhase::Draining) {
            self.cloud.drain(name, machine.phase >= MachinePhase::Leaving, self.now);
        }
        for call in self.controller.calls(&state, self.now) {
            self.calls.extend(std::iter::repeat_n(self.now, call.weight(&state)));
            let result = self.cloud.call(&call, &state, self.now);
            if result.is_err() || !matches!(call, Call::List(_) | Call::Load | Call::Prices | Call::Status(..)) {
                self.busy_until = self.busy_until.max(self.now.after(3 * STEP));
            }
            self.controller.answered(call, result, self.now);
        }
        while self.calls.pop_front_if(|at| self.now.since(*at) >= MINUTE).is_some() {}
        self.most_calls = self.most_calls.max(self.calls.len());
    }
}
