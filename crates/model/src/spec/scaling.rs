//! `scaling:` of a group of machines.

use super::Secret;
use crate::duration::Span;
use crate::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Changes a group's target. The schedule sets it, the query raises it, and the bounds apply to both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scaling {
    /// The lowest target. Default 0.
    #[serde(default)]
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub min: u32,
    /// The highest target.
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub max: u32,
    /// The target rises at once, and falls when less has been needed for so long. Default 5 min.
    #[serde(default = "default_cooldown")]
    pub cooldown: Span,
    /// The entry that was due last replaces `capacity.target`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<ScheduledTarget>,
    /// Follows a load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<LoadQuery>,
}

fn default_cooldown() -> Span {
    Span::secs(300)
}

/// A target from a time on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduledTarget {
    /// When, as in `schedules`: `0 7 * * 1-5`.
    pub cron: String,
    /// The time zone, by its IANA name. Default `UTC`.
    #[serde(default = "default_zone")]
    pub zone: String,
    /// The number of machines.
    #[schemars(range(min = 0, max = limits::MACHINES_MAX))]
    pub target: u32,
}

fn default_zone() -> String {
    "UTC".to_owned()
}

/// A query for the load of the whole group. While it fails or has no result, the target does not fall.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LoadQuery {
    /// The server, such as `http://127.0.0.1:9090`.
    pub url: String,
    /// PromQL with a single number as its result: `sum(rate(requests_total[2m]))`.
    pub query: String,
    /// The load that one machine can take.
    #[schemars(range(min = 0.000_001))]
    pub per_machine: f64,
    /// Time between two queries. At least 1 s; default 30 s.
    #[serde(default = "default_interval")]
    pub interval: Span,
    /// A bearer token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
}

fn default_interval() -> Span {
    Span::secs(30)
}
