//! The section of the status about the databases of apps.

use super::overview::Status;
use super::terminal::Paint;
use std::fmt::Write;

pub(super) fn lines(out: &mut String, status: &Status, paint: &Paint) {
    let Some(width) = status.databases.iter().map(|database| database.group.as_str().len()).max() else { return };
    let _ = writeln!(out, "\n{}", paint.paint("1", "databases"));
    for database in &status.databases {
        let _ = writeln!(out, "  {:<width$}  {}", database.group.as_str(), database.summary());
        if let Some(backups) = database.backup_summary(status.at) {
            let _ = writeln!(out, "    {backups}");
        }
        for problem in database.report.problems.values() {
            let _ = writeln!(out, "    {}", paint.paint("31", problem));
        }
        for note in &database.notes {
            let _ = writeln!(out, "    {}", paint.paint("33", note));
        }
    }
}
