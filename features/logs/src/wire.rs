//! Requests and responses. Times in numbers are milliseconds since 1970.

use crate::ship::{Counts, Document};
use crate::{AggregateTable, Found, Grouping, Hit, Positions, Usage};
use regrow_model::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Which lines are wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SearchRequest {
    /// A group, an instance, a job, an app, or the cluster. Default: the cluster.
    pub name: Option<Name>,
    /// Only the output of these groups and jobs. Default: of all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub owners: Vec<Name>,
    /// See [`crate::Query`].
    pub query: String,
    /// A regular expression that the line must match too.
    pub grep: Option<String>,
    /// A duration before now (`10m`) or a time. Default: no limit; for a histogram an hour before `until`.
    pub since: Option<String>,
    /// The same for the end, which is not included.
    pub until: Option<String>,
    /// So many of the newest matches. Default 100; at most [`SearchRequest::LIMIT_MAX`].
    pub limit: Option<usize>,
    /// Counts all matches over time too.
    pub histogram: bool,
    /// Groups all matches too; with `histogram` also over time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grouping: Option<Grouping>,
    /// Also so many lines before and after each match or its stack trace; at most [`SearchRequest::CONTEXT_MAX`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<u64>,
    /// Only this node.
    pub node: Option<Name>,
    /// The `positions` of earlier responses, to follow. On these nodes it replaces `since`.
    pub after: BTreeMap<Name, Positions>,
    /// Leaves out the output of instances.
    pub without_instances: bool,
    /// Leaves out the output of jobs.
    pub without_jobs: bool,
    /// Leaves out the output of other jobs than these: names, or their starts and `*`. Default: of none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub only_jobs: Vec<String>,
    /// Of instances, only the output of these groups. Default: of all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub only_groups: Vec<Name>,
    /// Another agent asks `node` for its own lines. Durations count from this time.
    pub forwarded_at: Option<u64>,
}

impl SearchRequest {
    /// The greatest `limit`.
    pub const LIMIT_MAX: usize = 100_000;
    /// The greatest `context`.
    pub const CONTEXT_MAX: u64 = 1_000;
}

/// The search results of the nodes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SearchResponse {
    /// When the search began.
    pub at: u64,
    /// The histogram has the steps without matches too.
    pub found: Found,
    /// The other lines of the matches' stack traces, and those that `context` asks for. See [`Found::passages`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context: Vec<Hit>,
    /// The result of `grouping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<AggregateTable>,
    /// The name was that of an app.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_app: bool,
    /// The length of the histogram's steps; 0 without one.
    pub step_ms: u64,
    /// Where the logs of each node that answered end.
    pub positions: BTreeMap<Name, Positions>,
    /// Nodes whose lines are missing, all or some, and why.
    pub missing: BTreeMap<Name, String>,
}

impl SearchResponse {
    /// The start of each step of the histogram.
    pub fn step_starts(&self) -> Vec<u64> {
        self.found.histogram.keys().copied().collect()
    }
}

/// Which nodes are asked for their status.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct StatusQuery {
    /// Default: all.
    pub node: Option<Name>,
    /// Another agent asks `node` for its own.
    pub forwarded: bool,
}

/// The archive and shipping status of the nodes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct LogsStatus {
    /// Those that answered.
    pub nodes: BTreeMap<Name, NodeLogs>,
    /// The others, and why.
    pub missing: BTreeMap<Name, String>,
}

/// The logs of one node.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeLogs {
    /// By `group/NAME` and `job/NAME`.
    pub archive: BTreeMap<String, Usage>,
    /// Why new lines cannot be archived now.
    pub error: Option<String>,
    /// By target.
    pub targets: BTreeMap<Name, Shipping>,
}

/// The shipping status of one node for one target.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Shipping {
    /// Of lines.
    #[serde(flatten)]
    pub counts: Counts,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

/// One step of a bulk load.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadRequest {
    /// Chosen by the client; the same in all steps.
    pub id: String,
    /// A target of the spec with the protocol `elasticsearch`.
    pub target: Name,
    /// The step to perform.
    pub step: LoadStep,
}

/// Each step may be repeated.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LoadStep {
    /// Tunes the index. Its settings are restored unless this is repeated within 10 s.
    Hold,
    /// Creates documents, each under its key.
    Send(Vec<Document>),
    /// Restores the settings.
    Finish,
}
