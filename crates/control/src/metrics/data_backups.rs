//! The metrics of the backups of data. Only the leader has them.

use super::MetricKind::Gauge;
use super::Page;
use regrow_backup_planner::{self as data_backup, BackupState};
use regrow_model::{Time, View};

pub(super) fn write(page: &mut Page, view: &View) {
    let of_slots = data_backup::statuses(view).into_iter().map(|status| (status.instance.to_string(), status.state));
    let of_cluster = data_backup::cluster_state(view).map(|state| ("cluster".to_owned(), state));
    let all = Vec::from_iter(of_slots.chain(of_cluster));
    if all.is_empty() {
        return;
    }
    let mut write = |name, help, value: fn(&BackupState) -> f64| {
        let mut metric = page.metric(name, Gauge, help);
        for (slot, state) in &all {
            metric.add(&[("slot", slot)], value(state));
        }
    };
    let help = "When the newest backup of an instance's data began; 0 if there is none.";
    write("regrow_data_backup_last_timestamp_seconds", help, |status| seconds(status.newest));
    let help = "When the newest backup began that a test restore has found intact; 0 if there is none.";
    write("regrow_data_backup_last_verified_timestamp_seconds", help, |status| seconds(status.verified));
    let help = "Whether the backups of an instance's data are late, fail or are damaged.";
    write("regrow_data_backup_failing", help, |status| f64::from(u8::from(!status.problems.is_empty())));
}

fn seconds(time: Option<Time>) -> f64 {
    time.map_or(0.0, |time| time.0 as f64 / 1_000.0)
}
