//! The records of groups of machines.

use crate::price::Price;
use crate::spec::MachineGroup;
use crate::{CauseId, Digest, Name, Time, desired};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// What the parameters of a machine's hook can name.
pub const HOOK_VARIABLES: [&str; 4] = ["INSTANCE", "ADDRESS", "NODE", "GROUP"];

/// All that is known of a group: `/regrow/observed/machines/<name>`. It outlives the group in the spec until its last
/// machine is terminated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MachineGroupState {
    /// The cluster's name in the tags of its machines.
    pub cluster: Name,
    /// The newest version in the spec.
    pub version: Digest,
    /// The settings of that version, of the good one, and of each that a machine has.
    pub versions: BTreeMap<Digest, MachineGroup>,
    /// The newest version of which a machine has served.
    pub good: Option<Digest>,
    /// Why the newest version has failed. Machines are then launched from the good one.
    pub failure: Option<String>,
    /// The number of machines that must serve, after scaling.
    pub target: u32,
    /// Since when scaling has asked for less than `target`, and the most that it has asked for since.
    pub lower: Option<(Time, u32)>,
    /// The machines, by name.
    pub machines: BTreeMap<Name, Machine>,
    /// Counts the launches, so that each has a name and a client token of its own.
    pub launches: u64,
    /// Launches that were refused, oldest first. If a machine of one appears all the same, it is terminated.
    pub refused: Vec<Name>,
    /// Machines in a row that never served.
    pub failed_boots: Option<Failures>,
    /// The capacity pools of the spec, in its order.
    pub pools: Vec<CapacityPool>,
    /// Ids of instances that have this group's tags and are not in `machines`. They are left alone.
    pub unknown: BTreeSet<String>,
    /// What fails, by what is being done.
    pub problems: BTreeMap<String, String>,
    /// What the machines have cost.
    pub cost: Cost,
    /// Calls of AWS's APIs in the last minute, as counted at most a minute ago.
    pub calls_last_minute: u32,
    /// The last change that needs other machines.
    pub cause: CauseId,
}

/// One machine, from the intent to launch it until it is forgotten.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Machine {
    /// How far it is.
    pub phase: MachinePhase,
    /// Since when.
    pub since: Time,
    /// The version of its group.
    pub version: Digest,
    /// Its capacity pool.
    pub pool: PoolId,
    /// How it is paid for.
    pub market: Market,
    /// The limit that its launch names. A repeated call must be the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_price: Option<Price>,
    /// The id of its instance, once it is launched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Its private address, once it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The machine that is drained when this one serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<Name>,
    /// Its `on_boot` job has succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_set_up: bool,
    /// The target groups that it is in, or is to be added to.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub registered: BTreeSet<String>,
    /// Since when and why it does not serve, after it once has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing: Option<(Time, String)>,
    /// What EC2 has announced for it.
    #[serde(default)]
    pub notice: Notice,
    /// The maintenance that EC2 has scheduled for it, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// Its node has data or a member of the store, so it is never retired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_data: bool,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

/// How far a machine is. Phases only move forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MachinePhase {
    /// The intent is recorded. The call may or may not have been made.
    Launching,
    /// It exists, and has not served yet.
    Booting,
    /// It counts for the target, unless it is failing.
    Serving,
    /// It leaves its target groups.
    Draining,
    /// The instances of its node move to other nodes.
    Leaving,
    /// EC2 is asked to terminate it.
    Terminating,
    /// It is surely gone. It is forgotten together with its node.
    Terminated,
}

/// How a machine is paid for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Market {
    /// Cheap, and taken away with two minutes' notice.
    Spot,
    /// At the list price.
    OnDemand,
}

/// Names a capacity pool: an instance type in a subnet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct PoolId {
    /// Such as `m6i.large`.
    pub instance_type: String,
    /// The subnet's id.
    pub subnet: String,
}

/// What a group knows of one capacity pool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CapacityPool {
    /// Which.
    pub id: PoolId,
    /// The zone of its subnet, once that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// `None`: not known yet, or there are no spot instances.
    pub spot_price: Option<Price>,
    /// When it has lately interrupted machines, oldest first. Several at once count as one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interruptions: Vec<Time>,
    /// When a machine of it has last failed to boot, unless one has served since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_boot: Option<Time>,
    /// The markets in which its last launch was refused.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refusals: BTreeMap<Market, Failures>,
}

/// Failures in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// How many.
    pub count: u32,
    /// The last of them.
    pub at: Time,
    /// Its reason, for people.
    pub why: String,
}

/// What EC2 has announced to a spot instance. Its agent writes it to `/regrow/observed/notice/<node>`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// When it will be taken away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interruption: Option<Time>,
    /// When it was told that an interruption has become likely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalance: Option<Time>,
}

/// Sums over the time of a group. Amounts are dollars.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// The beginning of that time.
    pub since: Time,
    /// Its end.
    pub until: Time,
    /// Hours of spot instances.
    pub spot_hours: f64,
    /// Hours of instances on demand.
    pub on_demand_hours: f64,
    /// Those of the hours for which a price is not known. `spent` or `saved` lacks them.
    pub unpriced_hours: f64,
    /// What the hours have cost.
    pub spent: f64,
    /// What the spot hours would have cost more on demand.
    pub saved: f64,
}

impl MachineGroupState {
    /// The newest settings.
    pub fn spec(&self) -> &MachineGroup {
        &self.versions[&self.version]
    }

    /// The settings that a machine was launched with.
    pub fn spec_of(&self, machine: &Machine) -> &MachineGroup {
        self.versions.get(&machine.version).unwrap_or_else(|| self.spec())
    }

    /// One of its pools; `None` if the spec no longer has it.
    pub fn pool(&self, id: &PoolId) -> Option<&CapacityPool> {
        self.pools.iter().find(|pool| pool.id == *id)
    }
}

impl Notice {
    /// With the parts of a later notice that it lacks.
    pub fn or(self, later: Notice) -> Notice {
        Notice { interruption: self.interruption.or(later.interruption), rebalance: self.rebalance.or(later.rebalance) }
    }
}

impl Machine {
    /// Whether it counts for the target now.
    pub fn serves(&self) -> bool {
        self.phase == MachinePhase::Serving && self.failing.is_none()
    }
}

impl desired::MachineGroup {
    /// All that needs a new machine when it changes.
    pub fn version(&self) -> Digest {
        // Every key is named, so that a new one is either in the version or left out on purpose. Hash a new key only when
        // it is set: another form would replace every machine when the agent is upgraded.
        let crate::spec::Ec2 {
            region,
            image,
            launch_template,
            security_groups,
            key_pair,
            instance_profile,
            user_data,
            tags,
            target_groups,
            types: _,
            subnets: _,
            on_demand_prices: _,
            queue: _,
        } = &self.spec.ec2;
        Digest::of_json(&(
            (region, image, launch_template, security_groups, key_pair, instance_profile),
            (user_data, tags, target_groups, &self.spec.join, self.replace),
        ))
    }
}

impl fmt::Display for MachinePhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            MachinePhase::Launching => "launching",
            MachinePhase::Booting => "booting",
            MachinePhase::Serving => "serving",
            MachinePhase::Draining => "draining",
            MachinePhase::Leaving => "leaving",
            MachinePhase::Terminating => "terminating",
            MachinePhase::Terminated => "terminated",
        })
    }
}

impl fmt::Display for Market {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Market::Spot => "spot",
            Market::OnDemand => "on-demand",
        })
    }
}

impl fmt::Display for PoolId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.instance_type, self.subnet)
    }
}
