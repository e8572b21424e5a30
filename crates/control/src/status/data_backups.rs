//! The section of the status about the backups of data.

use super::overview::Status;
use super::terminal::Paint;
use std::fmt::Write;

pub(super) fn lines(out: &mut String, status: &Status, paint: &Paint) {
    let of_slots = status.data_backups.iter().map(|backups| (backups.instance.to_string(), &backups.state));
    let of_cluster = status.cluster_backups.iter().map(|state| ("cluster".to_owned(), state));
    let all = Vec::from_iter(of_slots.chain(of_cluster));
    let Some(width) = all.iter().map(|(name, _)| name.len()).max() else { return };
    let _ = writeln!(out, "\n{}", paint.paint("1", "backups"));
    for (name, backups) in all {
        let _ = writeln!(out, "  {name:<width$}  {}", backups.summary(status.at));
        for problem in backups.problems.values() {
            let _ = writeln!(out, "    {}", paint.paint("31", problem));
        }
        for note in &backups.notes {
            let _ = writeln!(out, "    {}", paint.paint("33", note));
        }
    }
}
