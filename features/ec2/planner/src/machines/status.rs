//! Groups of machines as `regrow status` shows them.

use super::nodes::NodeFacts;
use super::{capacity, cost, pool_history};
use regrow_model::machines::{Cost, Machine, MachineGroupState, MachinePhase, Market, PoolId};
use regrow_model::price::Price;
use regrow_model::{Name, Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A group of machines.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MachineGroupStatus {
    /// Its name.
    pub name: Name,
    /// How many must serve, without spares.
    pub target: u32,
    /// How many do.
    pub serving: usize,
    /// The wanted version, short.
    pub version: String,
    /// Enough machines serve, and none is still to be added, removed or replaced by another version.
    pub settled: bool,
    /// Why the wanted version was given up for the last good one.
    pub refused: Option<String>,
    /// What fails, for people.
    pub problems: Vec<String>,
    /// What waits, for people.
    pub notes: Vec<String>,
    /// Its machines.
    pub machines: Vec<MachineStatus>,
    /// Ids of instances with its tags that it does not know.
    pub unknown: BTreeSet<String>,
    /// Calls of AWS's APIs in the last minute, as counted at most a minute ago.
    pub calls_last_minute: u32,
    /// The limit for them.
    pub calls_per_minute: u32,
    /// What it has cost since it was created.
    pub cost: Cost,
    /// What the next hour costs if nothing changes.
    pub cost_per_hour: Cost,
    /// Of all versions that it may still launch.
    pub sources: BTreeSet<LaunchSource>,
}

/// The settings that decide the image of a machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct LaunchSource {
    /// `ec2.region`.
    pub region: String,
    /// `ec2.image`.
    pub image: Option<String>,
    /// `ec2.launch_template`.
    pub launch_template: Option<String>,
}

/// One machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MachineStatus {
    /// Its name, and that of its node.
    pub name: Name,
    /// The id of its instance.
    pub id: Option<String>,
    /// Its private address.
    pub address: Option<String>,
    /// Its phase, or `failing`.
    pub state: MachineState,
    /// Since when.
    pub since: Time,
    /// Its type and subnet.
    #[serde(flatten)]
    pub pool: PoolId,
    /// How it is paid for.
    pub market: Market,
    /// Dollars an hour.
    pub price: Option<Price>,
    /// What is special about it, for people.
    pub reason: Option<String>,
}

/// The state of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MachineState {
    /// It should serve, and does not.
    Failing,
    /// Its phase.
    #[serde(untagged)]
    In(MachinePhase),
}

impl MachineState {
    /// It serves, and does not fail.
    pub const SERVING: MachineState = MachineState::In(MachinePhase::Serving);
}

impl fmt::Display for MachineState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MachineState::Failing => f.pad("failing"),
            MachineState::In(phase) => phase.fmt(f),
        }
    }
}

impl MachineGroupStatus {
    /// `None`: there is no such group of machines.
    pub fn of(view: &View, name: &Name, now: Time) -> Option<MachineGroupStatus> {
        let wanted = view.machine_groups.get(name);
        let versions = view.machine_states.get(name).into_iter().flat_map(|state| state.versions.values());
        let sources = versions.chain(wanted.map(|wanted| &wanted.spec)).map(|spec| LaunchSource {
            region: spec.ec2.region.clone(),
            image: spec.ec2.image.clone(),
            launch_template: spec.ec2.launch_template.clone(),
        });
        let mut status = MachineGroupStatus {
            name: name.clone(),
            target: wanted.map_or(0, |wanted| wanted.spec.capacity.target),
            serving: 0,
            version: wanted.map_or_else(|| "-".to_owned(), |wanted| wanted.version().short()),
            settled: false,
            refused: None,
            problems: Vec::new(),
            notes: Vec::new(),
            machines: Vec::new(),
            unknown: BTreeSet::new(),
            calls_last_minute: 0,
            calls_per_minute: wanted.map_or(0, |wanted| wanted.spec.capacity.calls_per_minute),
            cost: Cost::default(),
            cost_per_hour: Cost::default(),
            sources: sources.collect(),
        };
        let Some(state) = view.machine_states.get(name) else { return wanted.map(|_| status) };
        let nodes = NodeFacts::of(view, state.machines.keys());
        let holds = |name: &Name| nodes[name].holds.as_ref();
        let is_current = wanted.is_some_and(|it| it.version() == state.version && it.spec == *state.spec());
        let version = state.good.filter(|_| state.failure.is_some()).unwrap_or(state.version);
        let is_done = |(name, it): (&Name, &Machine)| it.serves() && (it.version == version || holds(name).is_some());
        let most = capacity::wanted_with_hints(state, &capacity::kept(state, now), now);
        let free = state.machines.keys().filter(|name| holds(name).is_none()).count();
        status.serving = state.machines.values().filter(|machine| machine.serves()).count();
        status.settled = is_current
            && state.machines.iter().all(is_done)
            && status.serving >= capacity::wanted(state)
            && (status.serving <= most || free == 0);
        status.machines = state.machines.iter().map(|(name, it)| machine(state, name, it, holds(name), now)).collect();
        Some(MachineGroupStatus {
            target: state.target,
            refused: state.failure.clone().filter(|_| is_current),
            problems: state.problems.iter().map(|(purpose, why)| format!("cannot {purpose}: {why}")).collect(),
            notes: notes(state, now),
            unknown: state.unknown.clone(),
            calls_last_minute: state.calls_last_minute,
            calls_per_minute: state.spec().capacity.calls_per_minute,
            cost: cost::until(state, now),
            cost_per_hour: cost::hourly(state, now),
            ..status
        })
    }

    /// Whether its version has failed, or a failure keeps it below its target.
    pub fn is_degraded(&self) -> bool {
        let has_failure =
            !self.problems.is_empty() || self.machines.iter().any(|machine| machine.state == MachineState::Failing);
        self.refused.is_some() || has_failure && self.serving < self.target as usize
    }

    /// The most important thing to know of it, for people.
    pub fn summary(&self) -> String {
        let count = format!("{} of {} machines serve", self.serving, self.target);
        match self.refused.as_ref().or(self.problems.first()) {
            Some(why) => format!("{count}; {why}"),
            None => count,
        }
    }
}

/// All groups of machines, also those that have left the spec and still have some.
pub fn statuses(view: &View, now: Time) -> Vec<MachineGroupStatus> {
    let names: BTreeSet<&Name> = view.machine_groups.keys().chain(view.machine_states.keys()).collect();
    names.into_iter().filter_map(|name| MachineGroupStatus::of(view, name, now)).collect()
}

fn machine(
    state: &MachineGroupState,
    name: &Name,
    machine: &Machine,
    holds: Option<&String>,
    now: Time,
) -> MachineStatus {
    let failing = machine.failing.as_ref().filter(|_| machine.phase == MachinePhase::Serving);
    let reason = (failing.map(|(_, why)| why.clone()))
        .or_else(|| machine.notice.interruption.map(|end| format!("interrupted at {}", end.utc())))
        .or_else(|| capacity::has_hint(machine, now).then(|| "may be interrupted soon".to_owned()))
        .or_else(|| machine.maintenance.clone())
        .or_else(|| machine.replaces.as_ref().map(|old| format!("replaces {old}")));
    let kept = holds.map(|what| format!("is never retired: it has {what}"));
    MachineStatus {
        name: name.clone(),
        id: machine.id.clone(),
        address: machine.address.clone(),
        state: if failing.is_some() { MachineState::Failing } else { MachineState::In(machine.phase) },
        since: failing.map_or(machine.since, |(since, _)| *since),
        pool: machine.pool.clone(),
        market: machine.market,
        price: cost::price(state, machine),
        reason: reason.into_iter().chain(kept).reduce(|reason, kept| format!("{reason}; {kept}")),
    }
}

fn notes(state: &MachineGroupState, now: Time) -> Vec<String> {
    let mut notes = Vec::new();
    let spec = state.spec();
    let on_demand = state.machines.values().filter(|it| it.serves() && it.market == Market::OnDemand).count();
    let fill = on_demand.saturating_sub(spec.capacity.on_demand_base as usize);
    if let Some(spot) = spec.capacity.spot.as_ref().filter(|_| fill > 0) {
        notes.push(format!("{fill} on demand until there is spot capacity"));
        for pool in &state.pools {
            let why = match (pool.refusals.get(&Market::Spot), pool.spot_price) {
                (Some(refusal), _) => refusal.why.clone(),
                (None, _) if pool.failed_boot.is_some() => "a machine there did not start".to_owned(),
                (None, None) => "it has no spot price".to_owned(),
                (None, Some(price)) if spot.max_price.is_some_and(|max| price > max) => format!("it costs {price}"),
                (None, Some(_)) => continue,
            };
            notes.push(format!("no spot from {}: {why}", pool.id));
        }
    }
    let rests = state.pools.iter().filter_map(|pool| Some((&pool.id, pool_history::rest_end(pool, now)?)));
    notes.extend(rests.map(|(id, end)| format!("{id} rests until {} after an interruption", end.utc())));
    if let Some(((since, target), scaling)) = state.lower.zip(spec.scaling.as_ref()) {
        notes.push(format!("the target falls to {target} at {}", since.after(scaling.cooldown.0).utc()));
    }
    notes
}
