//! Requests and responses about members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A member in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberLine {
    /// Its name.
    pub name: String,
    /// Its address, as `IP:PORT`.
    pub address: String,
    /// `alive`, `suspect`, `leaving`, `left` or `failed`.
    pub status: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Its incarnation.
    pub incarnation: u32,
    /// Whether it is in quarantine because it joined and failed too often. Its instances are not replaced.
    #[serde(default)]
    pub quarantined: bool,
}

/// A request to join a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinRequest {
    /// Addresses of members, as `host[:port]`. Default port: 7946.
    pub addresses: Vec<String>,
    /// Whether to handle user events from before the join too.
    #[serde(default)]
    pub replay: bool,
}

/// The result of a join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinResponse {
    /// Addresses at which a member answered.
    pub joined: Vec<String>,
    /// Addresses that failed, with the reason.
    pub failed: BTreeMap<String, String>,
}

/// A user event to send to all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UserEvent {
    /// Its name.
    pub name: String,
    /// Its payload.
    #[serde(default)]
    pub payload: String,
    /// Whether members may deliver only the newest of several events with this name.
    #[serde(default)]
    pub coalesce: bool,
}

/// A query to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterQuery {
    /// Its name.
    pub name: String,
    /// Its payload.
    pub payload: String,
    /// Only query these members; all when empty.
    pub nodes: Vec<String>,
    /// Only query members whose tags match these regular expressions.
    pub tags: BTreeMap<String, String>,
    /// Whether each member acknowledges the query.
    pub ack: bool,
    /// Number of other members that relay each response.
    pub relay_factor: u8,
    /// How long to wait for responses, in milliseconds.
    pub timeout_ms: Option<u64>,
}

/// One line of the response to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase", tag = "type")]
pub enum QueryLine {
    /// A member has received the query.
    Ack {
        /// Its name.
        from: String,
    },
    /// A member has replied.
    Reply {
        /// Its name.
        from: String,
        /// The payload of its reply. Bytes that are not UTF-8 are replaced.
        payload: String,
    },
}

/// A change of the agent's own tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TagsChange {
    /// Set these.
    pub set: BTreeMap<String, String>,
    /// Remove these.
    pub delete: Vec<String>,
}

/// A request to declare that a failed member has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ForceLeave {
    /// Its name.
    pub name: String,
    /// Whether to remove it from the list of members at once.
    #[serde(default)]
    pub prune: bool,
}

/// A request to change or list the cluster's gossip keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeysRequest {
    /// `install`, `use`, `remove` or `list`.
    pub op: String,
    /// The key in base64; none for `list`.
    #[serde(default)]
    pub key: String,
}

/// The responses of the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeysResponse {
    /// Members that are alive.
    pub nodes: usize,
    /// Members that answered.
    pub answers: usize,
    /// Members that answered with an error.
    pub errors: usize,
    /// Messages and errors, by member.
    pub messages: BTreeMap<String, String>,
    /// How many members have each key, when keys are listed.
    pub keys: BTreeMap<String, usize>,
    /// How many members encrypt with each key, when keys are listed.
    pub primary: BTreeMap<String, usize>,
}

/// An estimated round-trip time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Rtt {
    /// From this member.
    pub from: String,
    /// To this member.
    pub to: String,
    /// The time in seconds.
    pub seconds: f64,
}
