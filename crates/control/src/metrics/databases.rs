//! The metrics of the databases of apps. Only the leader has them.

use super::MetricKind::{Counter, Gauge};
use super::Page;
use regrow_database_planner::{self as database, DatabaseStatus};
use regrow_model::View;

pub(super) fn write(page: &mut Page, view: &View) {
    let all = database::statuses(view);
    if all.is_empty() {
        return;
    }
    let mut write = |name, kind, help, value: fn(&DatabaseStatus) -> Option<f64>| {
        let mut metric = page.metric(name, kind, help);
        for (status, value) in all.iter().filter_map(|status| Some((status, value(status)?))) {
            metric.add(&[("group", status.group.as_str())], value);
        }
    };
    let help = "The size of a database on its primary.";
    write("regrow_database_size_bytes", Gauge, help, |status| Some(status.report.size_bytes? as f64));
    let help = "How far the slowest connected replica of a database is behind its primary.";
    write("regrow_database_lag_bytes", Gauge, help, |status| Some(status.lag_bytes()? as f64));
    let help = "Failovers and switchovers of a database.";
    write("regrow_database_primary_changes_total", Counter, help, |status| Some(status.primary_changes.into()));
    let help = "When the newest backup of a PostgreSQL ended.";
    write("regrow_database_last_backup_timestamp_seconds", Gauge, help, |status| {
        Some(status.report.newest_backup?.0 as f64 / 1_000.0)
    });
    let help = "The problems of a database that do not show in the health of its instances, such as a broken archive.";
    write("regrow_database_problems", Gauge, help, |status| Some(status.report.problems.len() as f64));
}
