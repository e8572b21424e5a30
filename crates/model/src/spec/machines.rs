//! `groups:` with `provider: ec2` — cloud machines kept at a number.

use super::{Hook, Scaling, Secret};
use crate::duration::Span;
use crate::price::Price;
use crate::{Name, limits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Cloud machines kept at a number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MachineGroup {
    /// The cloud: `ec2`.
    pub provider: Cloud,
    /// Where machines may run, and what they are launched from.
    pub ec2: Ec2,
    /// How many, and how they are paid for.
    #[serde(default)]
    pub capacity: Capacity,
    /// Changes `capacity.target` by time and by load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<Scaling>,
    /// Makes each machine a node of this cluster. Without it they run no agent, and only `ec2.queue` warns of an interruption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join: Option<Join>,
    /// Jobs that accompany each machine.
    #[serde(default)]
    pub hooks: MachineHooks,
    /// An address pool of the spec. Each machine holds one of its addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<Name>,
    /// A machine that does not serve this long after its launch is terminated. Default 10 min.
    #[serde(default = "default_boot_within")]
    pub boot_within: Span,
    /// Least time between leaving the target groups and stopping anything, for requests in flight. Default 15 s.
    #[serde(default = "default_drain")]
    pub drain: Span,
    /// A machine that has not served for so long is replaced. Default 2 min, which allows for a reboot.
    #[serde(default = "default_replace_failing")]
    pub replace_failing: Span,
}

fn default_boot_within() -> Span {
    Span::secs(600)
}

fn default_drain() -> Span {
    Span::secs(15)
}

fn default_replace_failing() -> Span {
    Span::secs(120)
}

impl MachineGroup {
    /// The only secret that it can name: the token of its load query.
    pub fn secret(&self) -> Option<&Secret> {
        self.scaling.as_ref()?.prometheus.as_ref()?.token.as_ref()
    }
}

/// A provider of machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Cloud {
    /// Amazon EC2.
    Ec2,
}

/// Where machines may run, and what they are launched from. Each pair of a type and a subnet is a capacity pool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ec2 {
    /// Such as `eu-central-1`. It cannot change while the group has machines.
    pub region: String,
    /// Instance types that can stand in for each other: `[m6i.large, m5.large]`. On demand, the first is preferred.
    pub types: Vec<String>,
    /// Ids of subnets, usually one in each zone.
    pub subnets: Vec<String>,
    /// The id of an image. At least one of `image` and `launch_template` is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The name or id of a launch template, with `:VERSION` for another version than its default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub launch_template: Option<String>,
    /// Ids of security groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub security_groups: Vec<String>,
    /// The name of a key pair for SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_pair: Option<String>,
    /// The name of an IAM instance profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_profile: Option<String>,
    /// User data, as it is. With `join`, a script that runs before the agent starts. Every user of the machine can read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_data: Option<String>,
    /// Tags of the machines and their volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// ARNs of target groups. A machine serves when it is healthy in all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub target_groups: Vec<String>,
    /// What each type costs on demand, in dollars an hour. For `regrow group cost`, and as a limit for spot prices.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, f64>")]
    pub on_demand_prices: BTreeMap<String, Price>,
    /// The URL of an SQS queue that gets EC2's notices from EventBridge. The group deletes all its messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
}

impl Ec2 {
    /// The account and the name in the URL of `queue`.
    pub fn queue_parts(&self) -> Option<(&str, &str)> {
        let (_, path) = self.queue.as_ref()?.split_once("://")?.1.split_once('/')?;
        let is_name =
            |name: &str| !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it));
        path.split_once('/').filter(|(account, name)| account.parse::<u64>().is_ok() && is_name(name))
    }
}

/// How many machines there are, and how they are paid for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Capacity {
    /// Machines that must serve. 0 to 1,000; default 1.
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub target: u32,
    /// Machines in addition to `target`, for those that are lost without a warning. Default 0.
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub spare: u32,
    /// With `spot`, so many always run on demand. Default 0.
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub on_demand_base: u32,
    /// Runs the others as spot instances while there are any. Without it all run on demand.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spot: Option<Spot>,
    /// Most calls of AWS's APIs for this group in any minute. 30 to 6,000; default 240.
    #[schemars(range(min = 30, max = 6_000))]
    pub calls_per_minute: u32,
}

impl Default for Capacity {
    fn default() -> Capacity {
        Capacity { target: 1, spare: 0, on_demand_base: 0, spot: None, calls_per_minute: 240 }
    }
}

impl Capacity {
    /// How the machines are spread. On demand every zone costs the same.
    pub fn zones(&self) -> ZoneSpread {
        self.spot.as_ref().map_or(ZoneSpread::Even, |spot| spot.zones)
    }
}

/// How machines are spread over zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ZoneSpread {
    /// Each zone has its share, on demand if it has no spot capacity.
    #[default]
    Even,
    /// The strategy alone decides, so one zone may have all.
    Any,
}

impl ZoneSpread {
    /// Whether it is the default.
    pub fn is_even(&self) -> bool {
        *self == ZoneSpread::Even
    }
}

/// How spot instances are chosen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Spot {
    /// Which capacity pools are preferred. Default `price-capacity-optimized`.
    pub strategy: Strategy,
    /// How the machines are spread over zones. Default `even`.
    #[serde(skip_serializing_if = "ZoneSpread::is_even")]
    pub zones: ZoneSpread,
    /// Over how many of a zone's best pools its machines are spread. Default: all with `diversified`, otherwise 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = limits::CAPACITY_POOLS_MAX))]
    pub pools: Option<u32>,
    /// The highest spot price, in dollars an hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<f64>", range(min = 0.001, max = 1_000.0))]
    pub max_price: Option<Price>,
}

/// Which capacity pools are preferred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// The cheapest.
    LowestPrice,
    /// All alike.
    Diversified,
    /// Those that have interrupted this group least, whatever they cost.
    CapacityOptimized,
    /// The cheapest, where each recent interruption counts as a higher price.
    #[default]
    PriceCapacityOptimized,
}

/// How a machine becomes a node. Its agent gets the machine's name and the tags `group`, `type`, `subnet` and `market`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// URLs of the cluster's store, for machines that get their keys in another way. Without it they join by token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<Vec<String>>,
    /// `true`: the machines become control nodes, with the master key and all secrets. Default: a token makes them workers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub control: bool,
    /// The package to install. Without it the image must have Regrow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<Package>,
    /// More settings for `/etc/regrow/agent.yaml`. Every user of the machine can read them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, serde_json::Value>,
}

impl Join {
    /// Whether each machine gets a join token.
    pub fn is_by_token(&self) -> bool {
        self.store.is_none()
    }
}

/// A package of Regrow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Package {
    /// The URL of a `.deb` or an `.rpm`.
    pub url: String,
    /// Its SHA-256, as 64 hex digits.
    pub sha256: String,
}

impl Package {
    /// `deb` or `rpm`, by its URL; `None`: neither.
    pub fn format(&self) -> Option<&str> {
        let (_, ending) = self.url.split('?').next()?.rsplit_once('.')?;
        matches!(ending, "deb" | "rpm").then_some(ending)
    }
}

/// Jobs that accompany each machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct MachineHooks {
    /// When the machine runs. It does not serve before the run has succeeded. Parameters can name `${INSTANCE}`, the
    /// instance's id, `${ADDRESS}`, `${NODE}` and `${GROUP}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_boot: Option<Hook>,
}

/// The schema of an entry of `groups`.
#[derive(JsonSchema)]
#[schemars(untagged, description = "A group of processes or containers, or with `provider: ec2` one of machines.")]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum AnyGroup {
    Instances(Box<super::Group>),
    Machines(Box<MachineGroup>),
}
