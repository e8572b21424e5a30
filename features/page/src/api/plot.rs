//! Charts with axes, for the figures of log lines.
//!
//! Positions are percentages, so a chart fits any width and its text keeps its size.

use super::axis::{Axis, percent, short};
use super::widgets::{clock, empty, sentence};
use maud::{Html, html};
use regrow_logs::{AggregateRow, AggregateTable, Grouping, rfc3339, rounded};
use regrow_model::Time;
use regrow_model::spec::Statistic;
use regrow_text::{counted, truncated};

/// Most bars of a chart.
pub(super) const BARS_MAX: usize = 15;
/// Most lines of a chart: the stylesheet has so many colours.
pub(super) const LINES_MAX: usize = 6;
const LABEL_BYTES_MAX: usize = 200;

/// The figure `grouping.sort` of a table.
pub(super) struct Plot<'a> {
    pub(super) table: &'a AggregateTable,
    pub(super) grouping: &'a Grouping,
}

/// A figure at a time, and its place in a chart.
struct Point {
    start: u64,
    figure: f64,
    x: String,
    y: String,
}

impl Plot<'_> {
    /// Such as `sum of amount by city`.
    pub(super) fn caption(&self) -> String {
        let figure = match &self.grouping.stats {
            Some(field) if self.grouping.sort != Statistic::Count => {
                format!("{} of {field}", self.grouping.sort.as_str())
            }
            _ => "lines".to_owned(),
        };
        match &self.grouping.by {
            Some(field) => format!("{figure} by {field}"),
            None => figure,
        }
    }

    pub(super) fn bars(&self) -> Html {
        let rows = self.rows(BARS_MAX);
        let axis = Axis::over(rows.iter().map(|(_, figure)| *figure));
        let drawing = html! { div.bars {
            @for (row, figure) in &rows {
                @let left = axis.share(figure.min(0.0));
                @let right = axis.share(figure.max(0.0));
                span.label title=(self.label(row)) { (self.label(row)) }
                svg aria-hidden="true" {
                    @for tick in axis.ticks() {
                        @let x = percent(axis.share(tick));
                        line.grid x1=(x) x2=(x) y2="100%" {}
                    }
                    rect.series-0 x=(percent(left)) width=(percent(right - left)) y="20%" height="60%" rx="2" {}
                }
                span.number { (rounded(*figure)) }
            }
            svg.axis {
                @for tick in axis.ticks() { text x=(percent(axis.share(tick))) y="16" text-anchor="middle" { (short(tick)) } }
            }
        } };
        self.frame(&rows, drawing)
    }

    /// `starts`: the start of each step, in order.
    pub(super) fn over_time(&self, starts: &[u64]) -> Html {
        let rows = self.rows(LINES_MAX);
        let figures = rows.iter().flat_map(|(row, _)| starts.iter().filter_map(|start| self.figure_at(row, *start)));
        let axis = Axis::over(figures);
        let drawing = html! {
            div.lines {
                svg role="img" aria-label=(self.caption()) {
                    @for tick in axis.ticks() {
                        @let y = percent(1.0 - axis.share(tick));
                        line.grid x2="100%" y1=(y) y2=(y) {}
                        text x="-8" y=(y) dy="4" text-anchor="end" { (short(tick)) }
                    }
                    @for (number, (row, _)) in rows.iter().enumerate() {
                        g class={ "series-" (number) } { (self.line(row, starts, &axis)) }
                    }
                }
                @if let Some((first, last)) = starts.first().zip(starts.last()) {
                    p.soft { @for time in [*first, first.midpoint(*last), *last] { (clock(Time(time))) } }
                }
            }
            @if self.grouping.by.is_some() {
                div.keys { @for (number, (row, _)) in rows.iter().enumerate() {
                    span.label { span class={ "sign series-" (number) } { "●" } (self.label(row)) }
                } }
            }
        };
        self.frame(&rows, drawing)
    }

    fn line(&self, row: &AggregateRow, starts: &[u64], axis: &Axis) -> Html {
        let last_index = starts.len().saturating_sub(1).max(1);
        let points = Vec::from_iter(starts.iter().enumerate().map(|(index, &start)| {
            let figure = self.figure_at(row, start)?;
            let x = percent(index as f64 / last_index as f64);
            Some(Point { start, figure, x, y: percent(1.0 - axis.share(figure)) })
        }));
        html! {
            @for (index, pair) in points.windows(2).enumerate() {
                // The first and the last step lie only partly within the time, so a drop there is no outage.
                @let is_partial = index == 0 || index + 1 == last_index;
                @if let [Some(from), Some(to)] = pair { line.partial[is_partial] x1=(from.x) y1=(from.y) x2=(to.x) y2=(to.y) {} }
            }
            @for point in points.iter().flatten().filter(|point| row.steps.contains_key(&point.start)) {
                circle cx=(point.x) cy=(point.y) r="2.5" {
                    title { (self.label(row)) ": " (rounded(point.figure)) " from " (rfc3339(point.start)) }
                }
            }
        }
    }

    /// A step without lines has the count and the sum 0, but no mean.
    fn figure_at(&self, row: &AggregateRow, start: u64) -> Option<f64> {
        let default = matches!(self.grouping.sort, Statistic::Count | Statistic::Sum).then_some(0.0);
        row.steps.get(&start).and_then(|figures| figures.get(self.grouping.sort)).or(default)
    }

    fn rows(&self, limit: usize) -> Vec<(&AggregateRow, f64)> {
        self.table.rows.iter().filter_map(|row| Some((row, row.total.get(self.grouping.sort)?))).take(limit).collect()
    }

    fn label(&self, row: &AggregateRow) -> String {
        truncated(row.label(self.grouping), LABEL_BYTES_MAX)
    }

    fn frame(&self, shown: &[(&AggregateRow, f64)], drawing: Html) -> Html {
        if self.table.rows.is_empty() {
            return empty("No line matches in this time.");
        }
        if shown.is_empty() {
            return empty("No matching line has a number in this field.");
        }
        let in_further_rows: u64 = self.table.rows.iter().skip(shown.len()).map(|row| row.total.count).sum();
        let left_out = self.table.other_lines + in_further_rows;
        html! { figure.padded.plot {
            @if let Some(notice) = self.table.cut_notice() { div.notice.warning { (sentence(&notice)) } }
            (drawing)
            @if left_out > 0 { small { "Not shown: " (counted(left_out as usize, "line")) " with other values." } }
        } }
    }
}
