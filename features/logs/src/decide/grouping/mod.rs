//! Counts and sums of lines, grouped by the value of a field.
//!
//! **Flow.** Each thread adds its chunks to its own [`Aggregates`]. Those are merged on each node, and then on the agent that
//! was asked, which makes the [`AggregateTable`].
//!
//! **Guarantees.** Counts are exact until the groups outgrow their memory. Then the last values by `sort` are dropped, and the
//! result says by how much a count can be too low.

mod summary;
mod table;
#[cfg(test)]
mod tests;

pub use table::{AggregateRow, AggregateTable, Figures, rounded};

use super::line::Line;
use super::{fields, json};
use regrow_model::spec::Statistic;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use summary::Summary;

/// Enough for the counts of about 60,000 short values.
const BYTES_MAX: usize = 16 << 20;

/// The figures that a search computes from all its matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Grouping {
    /// The field whose values get a row each. Default: one row for all lines.
    pub by: Option<String>,
    /// A numeric field, for sums, means and percentiles.
    pub stats: Option<String>,
    /// The rows with the greatest such figure come first.
    pub sort: Statistic,
    /// Most rows. Default 100.
    pub limit: Option<usize>,
}

/// The figures of some lines, as nodes send them to each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Aggregates {
    lines: u64,
    /// See [`Grouping::sort`].
    sort: Statistic,
    by_value: BTreeMap<String, Series>,
    without_value: Series,
    /// See [`AggregateTable::undercount_max`].
    undercount_max: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
struct Series {
    total: Summary,
    /// By the start of each step that has lines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    steps: BTreeMap<u64, Summary>,
}

impl Grouping {
    /// Adds the lines of one chunk to `groups`. `step`: also over time, in steps of so many milliseconds.
    pub(crate) fn apply<'a>(
        &self,
        lines: impl Iterator<Item = Line<'a>>,
        step: Option<NonZeroU64>,
        groups: &mut Aggregates,
    ) {
        groups.sort = self.sort;
        for line in lines {
            let text = regrow_text::without_colours(line.text);
            let [value, number] = fields::at(&text, [self.by.as_deref(), self.stats.as_deref()]);
            let value: Option<Cow<'_, str>> = match self.by.as_deref() {
                Some("_stream") => Some(line.stream.as_str().into()),
                Some("_run") => Some(line.run.into()),
                Some("_host") => Some(line.host.into()),
                _ => value.map(fields::text_of),
            };
            let number = number.and_then(|written| json::number(&fields::text_of(written)));
            let start = step.map(|step| line.time - line.time % step);
            groups.add(value.as_deref(), start, number);
        }
        groups.limit_memory();
    }
}

impl Aggregates {
    pub(crate) fn merge(&mut self, other: Aggregates) {
        if self.lines == 0 {
            self.sort = other.sort;
        }
        self.lines += other.lines;
        self.undercount_max += other.undercount_max;
        self.without_value.merge(other.without_value);
        for (value, series) in other.by_value {
            self.by_value.entry(value).or_default().merge(series);
        }
        self.limit_memory();
    }

    fn limit_memory(&mut self) {
        if self.bytes() > BYTES_MAX {
            self.drop_last_values();
        }
    }

    fn add(&mut self, value: Option<&str>, start: Option<u64>, number: Option<f64>) {
        self.lines += 1;
        let Some(value) = value else { return self.without_value.add(start, number) };
        // Most values are known, and need no copy.
        match self.by_value.get_mut(value) {
            Some(series) => series.add(start, number),
            None => self.by_value.entry(value.to_owned()).or_default().add(start, number),
        }
    }

    fn bytes(&self) -> usize {
        self.by_value.iter().map(|(value, series)| value.len() + series.bytes()).sum()
    }

    /// Frees half of the memory, so that the next merge need not sort again.
    fn drop_last_values(&mut self) {
        let all = std::mem::take(&mut self.by_value).into_iter();
        let mut ranked = Vec::from_iter(all.map(|(value, series)| (series.rank(self.sort), value, series)));
        ranked.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
        let mut bytes = 0;
        let mut dropped_lines_max = 0;
        for (_, value, series) in ranked {
            if bytes > BYTES_MAX / 2 {
                dropped_lines_max = dropped_lines_max.max(series.total.lines);
            } else {
                bytes += value.len() + series.bytes();
                self.by_value.insert(value, series);
            }
        }
        self.undercount_max += dropped_lines_max;
    }
}

impl Series {
    /// Its figure for sorting. Without a number it comes last.
    fn rank(&self, sort: Statistic) -> f64 {
        self.total.get(sort).unwrap_or(f64::NEG_INFINITY)
    }

    fn add(&mut self, start: Option<u64>, number: Option<f64>) {
        self.total.add(number);
        if let Some(start) = start {
            self.steps.entry(start).or_default().add(number);
        }
    }

    fn merge(&mut self, other: Series) {
        self.total.merge(other.total);
        for (start, summary) in other.steps {
            self.steps.entry(start).or_default().merge(summary);
        }
    }

    fn bytes(&self) -> usize {
        self.total.bytes() + self.steps.values().map(Summary::bytes).sum::<usize>()
    }
}
