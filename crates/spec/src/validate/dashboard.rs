//! Rules of dashboards.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use regrow_model::spec::{Dashboard, Statistic};

pub(super) fn check(dashboard: &Dashboard, at: &At<'_>, wrong: &mut Wrongs) {
    field::positive(&at.get("since"), dashboard.since, wrong);
    if !(1..=Dashboard::CHARTS_MAX).contains(&dashboard.charts.len()) {
        let message = format!("the dashboard has {} charts", dashboard.charts.len());
        wrong.key(&at.get("charts"), message, format!("it needs 1 to {}", Dashboard::CHARTS_MAX));
    }
    for (index, chart) in dashboard.charts.iter().enumerate() {
        let at = at.get("charts").index(index);
        let counts_lines = chart.show == Statistic::Count;
        if counts_lines && chart.stats.is_some() {
            wrong.key(&at.get("stats"), "the chart counts lines, and ignores this field", "add a figure: `show: sum`");
        }
        if !counts_lines && chart.stats.is_none() {
            wrong.value(&at.get("show"), "this figure needs a numeric field", "name it: `stats: amount`");
        }
    }
}
