//! The section of the status about the backups of data.

use super::overview::Status;
use super::terminal::Paint;
use std::fmt::Write;

pub(super) fn lines(out: &mut String, status: &Status, paint: &Paint) {
    let names = status.data_backups.iter().map(|backups| backups.instance.to_string().len());
    let Some(width) = names.max() else { return };
    let _ = writeln!(out, "\n{}", paint.paint("1", "backups"));
    for backups in &status.data_backups {
        let _ = writeln!(out, "  {:<width$}  {}", backups.instance.to_string(), backups.summary(status.at));
        for problem in backups.problems.values() {
            let _ = writeln!(out, "    {}", paint.paint("31", problem));
        }
        for note in &backups.notes {
            let _ = writeln!(out, "    {}", paint.paint("33", note));
        }
    }
}
