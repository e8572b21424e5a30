//! One round's copy of a group's state, with the events that it adds.

use super::cloud_view::CloudView;
use super::cost;
use super::group_view::GroupView;
use super::nodes::NodeFacts;
use super::request::Update;
use regrow_model::event::{Draft, EventKind};
use regrow_model::machines::{CapacityPool, Cost, Machine, MachineGroupState, MachinePhase, PoolId};
use regrow_model::{CauseId, Digest, Kind, Name, Ref, Revision, Time, desired};
use std::collections::{BTreeMap, BTreeSet};

/// Problems that no call's success ends.
pub(super) const REGION: &str = "change the region";
pub(super) const CAPACITY: &str = "get machines";
pub(super) const BOOT: &str = "boot machines";
pub(super) const UNKNOWN: &str = "account for all instances";

pub(super) struct Round<'a> {
    pub(super) facts: &'a GroupView,
    pub(super) state: MachineGroupState,
    pub(super) now: Time,
    events: Vec<Draft>,
}

impl<'a> Round<'a> {
    pub(super) fn begin(facts: &'a GroupView, now: Time) -> Option<Round<'a>> {
        let state = match &facts.state {
            Some(state) => MachineGroupState::clone(state),
            None => first_state(facts, facts.wanted.as_ref()?, now),
        };
        let mut round = Round { facts, state, now, events: Vec::new() };
        if let Some(wanted) = &facts.wanted {
            round.take_spec(wanted);
        }
        Some(round)
    }

    pub(super) fn is_new_spec(&self) -> bool {
        self.facts.state.as_ref().is_none_or(|old| old.spec() != self.state.spec())
    }

    /// The update, if anything has changed.
    pub(super) fn end(mut self, seen: &CloudView) -> Option<Update> {
        let (state, old) = (&mut self.state, self.facts.state.as_ref());
        let used: BTreeSet<Digest> = state.machines.values().map(|machine| machine.version).collect();
        let (newest, good) = (state.version, state.good);
        state.versions.retain(|version, _| *version == newest || Some(*version) == good || used.contains(version));
        let is_over = self.facts.wanted.is_none() && state.machines.is_empty() && seen.listed_at.is_some();
        if !is_over && old.is_some_and(|old| *old.value == *state) {
            return None;
        }
        // Nothing that a price depends on has changed since the old state was written.
        state.cost = old.map_or(state.cost, |old| cost::until(old, self.now));
        if is_over {
            let cause = state.cause.clone();
            self.event(EventKind::Stopped, "all its machines are terminated", &cause);
        }
        let state = (!is_over).then(|| Box::new(self.state));
        Some(Update { base: old.map_or(Revision::ZERO, |old| old.revision), state, events: self.events })
    }

    pub(super) fn event(&mut self, kind: EventKind, message: impl Into<String>, cause: &CauseId) {
        self.events.push(Draft::new(kind, Ref::new(Kind::Group, &self.facts.group), message, cause));
    }

    /// An event about one machine, in its chain.
    pub(super) fn machine_event(&mut self, kind: EventKind, name: &Name, what: &str) {
        let machine = &self.state.machines[name];
        let id = machine.id.as_ref().map(|id| format!(" ({id})")).unwrap_or_default();
        self.event(kind, format!("{name}{id} {what}"), &machine.cause.clone());
    }

    /// Begins a chain of causes. The launches that follow belong to it.
    pub(super) fn new_cause(&mut self) -> CauseId {
        self.state.cause = CauseId::new(self.now, Digest::of_json(&self.facts.group).number());
        self.state.cause.clone()
    }

    pub(super) fn machine(&mut self, name: &Name) -> &mut Machine {
        self.state.machines.get_mut(name).expect("names come from this map")
    }

    pub(super) fn enter(&mut self, name: &Name, phase: MachinePhase) {
        let now = self.now;
        let machine = self.machine(name);
        (machine.phase, machine.since) = (phase, now);
    }

    pub(super) fn pool(&mut self, id: &PoolId) -> Option<&mut CapacityPool> {
        self.state.pools.iter_mut().find(|pool| pool.id == *id)
    }

    pub(super) fn node(&self, name: &Name) -> &'a NodeFacts {
        self.facts.nodes.get(name).unwrap_or(&NodeFacts::UNKNOWN)
    }

    /// Records or ends a problem. Only its beginning and its end are events.
    pub(super) fn problem(&mut self, purpose: &str, why: Option<String>) {
        let cause = self.state.cause.clone();
        match why {
            Some(why) if self.state.problems.contains_key(purpose) => {
                self.state.problems.insert(purpose.to_owned(), why);
            }
            Some(why) => {
                self.event(EventKind::CloudFailed, format!("cannot {purpose}: {why}"), &cause);
                self.state.problems.insert(purpose.to_owned(), why);
            }
            None if self.state.problems.remove(purpose).is_some() => {
                self.event(EventKind::CloudRecovered, format!("can {purpose} again"), &cause);
            }
            None => {}
        }
    }

    /// Drops the problems of calls that are no longer needed.
    pub(super) fn forget_problems(&mut self, is_needed: impl Fn(&str) -> bool) {
        let is_lasting = |purpose: &str| [REGION, CAPACITY, BOOT, UNKNOWN].contains(&purpose);
        self.state.problems.retain(|purpose, _| is_lasting(purpose) || is_needed(purpose));
    }

    /// What failed with other settings says nothing about these.
    pub(super) fn forget_failures(&mut self) {
        self.state.failed_boots = None;
        self.state.pools.iter_mut().for_each(|pool| (pool.refusals, pool.failed_boot) = Default::default());
    }

    fn take_spec(&mut self, wanted: &desired::MachineGroup) {
        let region = &self.state.spec().ec2.region;
        let is_moved = *region != wanted.spec.ec2.region;
        let is_refused = is_moved && !self.state.machines.is_empty();
        let why = || format!("there are machines in {region}; scale the group to 0 first, or give it a new name");
        self.problem(REGION, is_refused.then(why));
        if is_refused {
            return;
        }
        let (state, version) = (&mut self.state, wanted.version());
        if version == state.version && *state.spec() == wanted.spec && !state.pools.is_empty() {
            return;
        }
        let is_new_version = std::mem::replace(&mut state.version, version) != version;
        state.versions.insert(version, wanted.spec.clone());
        state.cause = wanted.cause.clone();
        state.good = state.good.filter(|_| !is_moved);
        let ec2 = &wanted.spec.ec2;
        let id = |kind: &String, subnet: &String| PoolId { instance_type: kind.clone(), subnet: subnet.clone() };
        let ids = ec2.types.iter().flat_map(|kind| ec2.subnets.iter().map(move |subnet| id(kind, subnet)));
        let new = |id| CapacityPool {
            id,
            zone: None,
            spot_price: None,
            interruptions: Vec::new(),
            failed_boot: None,
            refusals: BTreeMap::new(),
        };
        state.pools = ids.map(|id| state.pool(&id).cloned().unwrap_or_else(|| new(id))).collect();
        self.forget_failures();
        if is_new_version {
            self.state.failure = None;
            self.event(EventKind::RolloutStarted, format!("rolling out version {}", version.short()), &wanted.cause);
        }
    }
}

fn first_state(facts: &GroupView, wanted: &desired::MachineGroup, now: Time) -> MachineGroupState {
    MachineGroupState {
        cluster: facts.cluster.clone(),
        version: wanted.version(),
        versions: [(wanted.version(), wanted.spec.clone())].into(),
        good: None,
        failure: None,
        target: 0,
        lower: None,
        machines: BTreeMap::new(),
        launches: 0,
        refused: Vec::new(),
        failed_boots: None,
        pools: Vec::new(),
        unknown: BTreeSet::new(),
        problems: BTreeMap::new(),
        cost: Cost { since: now, until: now, ..Cost::default() },
        calls_last_minute: 0,
        cause: wanted.cause.clone(),
    }
}
