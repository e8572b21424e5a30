//! Tables, times and sizes, as several commands print them.

pub use crate::exit::plain;
use regrow_model::Time;
use std::time::{Duration, SystemTime};

/// A table with a heading. Each column is as wide as its longest cell.
pub fn columns(heads: &[&str], rows: &[Vec<String>]) -> String {
    let heads = heads.iter().map(|head| (*head).to_owned()).collect();
    regrow_text::columns(&[&[heads], rows].concat())
}

/// A time as `2026-01-31T12:00:00Z`.
pub fn at(time: Time) -> String {
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + Duration::from_millis(time.0)).to_string()
}

/// Time between two moments, in whole seconds.
pub fn between(from: Time, to: Time) -> String {
    humantime::format_duration(Duration::from_secs(to.0.saturating_sub(from.0) / 1_000)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns are aligned, lines have no trailing blanks, and control characters are replaced.
    #[test]
    fn tables_and_texts() {
        let rows = [vec!["nightly".to_owned(), "1".to_owned()], vec!["x".to_owned(), String::new()]];
        assert_eq!(columns(&["JOB", "N"], &rows), "JOB      N\nnightly  1\nx\n");
        assert_eq!(plain("a\tb\x1b[2J\r\n"), "a\tb\u{fffd}[2J\u{fffd}\u{fffd}");
        assert_eq!(
            (at(Time(1_000)), between(Time(0), Time(61_999))),
            ("1970-01-01T00:00:01Z".to_owned(), "1m 1s".to_owned())
        );
    }
}
