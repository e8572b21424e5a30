//! The finished result of a grouping.

use super::summary::Summary;
use super::{Aggregates, Grouping};
use regrow_model::spec::Statistic;
use regrow_text::counted;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const DEFAULT_LIMIT: usize = 100;

/// The groups of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AggregateTable {
    /// The greatest first.
    pub rows: Vec<AggregateRow>,
    /// The matching lines that are in no row.
    pub other_lines: u64,
    /// Above 0, the result was cut: the smallest rows were dropped, and each row can lack up to so many of its lines.
    pub undercount_max: u64,
}

/// The lines with one value.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AggregateRow {
    /// `None`: the lines lack the field.
    pub value: Option<String>,
    /// The figures of the whole time.
    pub total: Figures,
    /// With a histogram, the figures by the start of each step that has lines.
    pub steps: BTreeMap<u64, Figures>,
}

/// The figures of some lines.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Figures {
    /// The number of lines.
    pub count: u64,
    /// Empty if no line has a number in the field `stats`.
    #[serde(flatten)]
    pub of_numbers: BTreeMap<Statistic, f64>,
}

impl AggregateTable {
    pub(crate) fn of(groups: &Aggregates, grouping: &Grouping) -> AggregateTable {
        let with_value = groups.by_value.iter().map(|(value, series)| (Some(value), series));
        let all = with_value.chain([(None, &groups.without_value)]).filter(|(_, series)| series.total.lines > 0);
        let mut ranked = Vec::new();
        for (value, series) in all {
            ranked.push((series.rank(grouping.sort), value, series));
        }
        ranked.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
        ranked.truncate(grouping.limit.unwrap_or(DEFAULT_LIMIT));

        let rows = Vec::from_iter(ranked.into_iter().map(|(_, value, series)| AggregateRow {
            value: value.cloned(),
            total: Figures::of(&series.total),
            steps: series.steps.iter().map(|(start, summary)| (*start, Figures::of(summary))).collect(),
        }));
        let lines_in_rows: u64 = rows.iter().map(|row| row.total.count).sum();
        let other_lines = groups.lines.saturating_sub(lines_in_rows);
        AggregateTable { rows, other_lines, undercount_max: groups.undercount_max }
    }

    /// The warning for a result that was cut.
    pub fn cut_notice(&self) -> Option<String> {
        let lines = counted(self.undercount_max as usize, "line");
        (self.undercount_max > 0).then(|| {
            format!("the result was cut: the field has too many values, so the smallest rows are missing, and each row can lack up to {lines}")
        })
    }
}

impl AggregateRow {
    /// Its name for people.
    pub fn label(&self, grouping: &Grouping) -> &str {
        match self.value.as_deref() {
            Some("") => "(empty)",
            Some(value) => value,
            None if grouping.by.is_some() => "(none)",
            None => "(all)",
        }
    }
}

impl Figures {
    fn of(summary: &Summary) -> Figures {
        let others = Statistic::ALL.into_iter().filter(|statistic| *statistic != Statistic::Count);
        let of_numbers = others.filter_map(|statistic| Some((statistic, summary.get(statistic)?))).collect();
        Figures { count: summary.lines, of_numbers }
    }

    /// `None`: no line has a number.
    pub fn get(&self, statistic: Statistic) -> Option<f64> {
        if statistic == Statistic::Count {
            return Some(self.count as f64);
        }
        self.of_numbers.get(&statistic).copied()
    }
}

/// A figure for people: with two decimals, or three significant digits if it is below 1.
pub fn rounded(number: f64) -> String {
    if number == 0.0 {
        return "0".to_owned();
    }
    if !(1e-6..1e15).contains(&number.abs()) {
        return format!("{number:.2e}");
    }
    let decimals = 2 + (-number.abs().log10()).ceil().max(0.0) as usize;
    format!("{number:.decimals$}").trim_end_matches('0').trim_end_matches('.').to_owned()
}
