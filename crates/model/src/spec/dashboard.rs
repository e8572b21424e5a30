//! `dashboards:` — saved pages of charts from the fields of log lines.

use crate::Name;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A page of charts, at `/ui/dashboard/NAME`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dashboard {
    /// The time before now that it shows, unless the viewer chooses another. Default 24 h.
    #[serde(default = "default_since")]
    pub since: Span,
    /// Its charts: 1 to 12.
    pub charts: Vec<Chart>,
}

/// One figure of the lines that match a query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Chart {
    /// Its heading.
    pub title: String,
    /// A group, an instance or a job. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Name>,
    /// As for `regrow logs`. Default: all lines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub query: String,
    /// The field whose values get a bar or a line each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The numeric field that `show` is computed from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stats: Option<String>,
    /// The figure. Default `count`; all others need `stats`.
    #[serde(default)]
    pub show: Statistic,
    /// Draws lines over time instead of bars. A chart without `by` always does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub over_time: bool,
}

/// The number of lines, or a figure of a numeric field. `p95` is the 95th percentile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "these are the usual names")]
pub enum Statistic {
    #[default]
    Count,
    Sum,
    Mean,
    Min,
    P50,
    P90,
    P95,
    P99,
    Max,
}

impl Dashboard {
    /// Each chart is a search of all nodes.
    pub const CHARTS_MAX: usize = 12;
}

impl Statistic {
    /// In the order of a table's columns.
    pub const ALL: [Statistic; 9] = [
        Statistic::Count,
        Statistic::Sum,
        Statistic::Mean,
        Statistic::Min,
        Statistic::P50,
        Statistic::P90,
        Statistic::P95,
        Statistic::P99,
        Statistic::Max,
    ];

    /// Its name in the spec and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Statistic::Count => "count",
            Statistic::Sum => "sum",
            Statistic::Mean => "mean",
            Statistic::Min => "min",
            Statistic::P50 => "p50",
            Statistic::P90 => "p90",
            Statistic::P95 => "p95",
            Statistic::P99 => "p99",
            Statistic::Max => "max",
        }
    }
}

fn default_since() -> Span {
    Span::secs(24 * 3600)
}
