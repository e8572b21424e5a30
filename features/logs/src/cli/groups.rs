//! Prints the figures of `--by` and `--stats`.

use crate::{AggregateRow, AggregateTable, Figures, Grouping, rfc3339, rounded};
use regrow_client::exit::{Failure, plain, print, say};
use regrow_client::format;
use regrow_model::Time;
use regrow_model::spec::Statistic;
use regrow_text::{counted, truncated};
use serde_json::json;

/// A longer value would widen every row.
const LABEL_BYTES_MAX: usize = 100;

/// One printed line.
struct Entry<'a> {
    /// The start of its step, with `--histogram`.
    start: Option<u64>,
    row: &'a AggregateRow,
    figures: &'a Figures,
}

pub(super) fn print_table(table: &AggregateTable, grouping: &Grouping, json: bool) -> Result<(), Failure> {
    let entries = entries(table);
    if json {
        print(&entries.iter().map(|entry| as_json(entry, table)).collect::<String>())?;
    } else {
        print(&as_text(&entries, grouping))?;
    }
    if let Some(notice) = table.cut_notice() {
        say(format!("regrow: {notice}"));
    } else if table.other_lines > 0 {
        say(format!("regrow: other values have {}: raise --limit", counted(table.other_lines as usize, "line")));
    }
    if table.other_lines == 0 && !table.rows.is_empty() {
        report_absent_fields(&table.rows, grouping);
    }
    Ok(())
}

fn report_absent_fields(rows: &[AggregateRow], grouping: &Grouping) {
    if let Some(field) = &grouping.by
        && rows.iter().all(|row| row.value.is_none())
    {
        say(format!("regrow: no matching line has the field `{field}`; name one field, as in a query: user.id"));
    }
    if let Some(field) = &grouping.stats
        && rows.iter().all(|row| row.total.of_numbers.is_empty())
    {
        say(format!("regrow: no matching line has a number in the field `{field}`; a value with a unit is text"));
    }
}

fn entries(table: &AggregateTable) -> Vec<Entry<'_>> {
    let mut entries = Vec::new();
    for row in &table.rows {
        if row.steps.is_empty() {
            entries.push(Entry { start: None, row, figures: &row.total });
        }
        entries.extend(row.steps.iter().map(|(start, figures)| Entry { start: Some(*start), row, figures }));
    }
    entries.sort_by_key(|entry| entry.start);
    entries
}

fn as_json(entry: &Entry<'_>, table: &AggregateTable) -> String {
    let mut line = json!(entry.figures);
    line["value"] = json!(entry.row.value);
    if let Some(start) = entry.start {
        line["ts"] = rfc3339(start).into();
    }
    if table.undercount_max > 0 {
        line["undercount_max"] = table.undercount_max.into();
    }
    format!("{line}\n")
}

fn as_text(entries: &[Entry<'_>], grouping: &Grouping) -> String {
    let statistics: &[Statistic] = if grouping.stats.is_some() { &Statistic::ALL } else { &[Statistic::Count] };
    let mut heads = Vec::new();
    if entries.iter().any(|entry| entry.start.is_some()) {
        heads.push("TIME".to_owned());
    }
    heads.push(grouping.by.as_deref().unwrap_or("lines").to_uppercase());
    heads.extend(statistics.iter().map(|statistic| statistic.as_str().to_uppercase()));

    let cells = |entry: &Entry<'_>| {
        let mut cells = Vec::from_iter(entry.start.map(|start| format::at(Time(start))));
        let label = truncated(entry.row.label(grouping), LABEL_BYTES_MAX);
        cells.push(plain(&label.replace(['\n', '\t'], " ")));
        cells.extend(statistics.iter().map(|statistic| entry.figures.get(*statistic).map_or("-".to_owned(), rounded)));
        cells
    };
    format::columns(&Vec::from_iter(heads.iter().map(String::as_str)), &Vec::from_iter(entries.iter().map(cells)))
}
