//! Durations as people write them: `500ms`, `1s`, `2m 30s`.

use std::fmt;
use std::time::Duration;

/// A span of time in the spec and in records, written with its unit: `250ms`, `10s`, `2h`.
///
/// A bare number is refused: nobody remembers which unit it was in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(pub Duration);

impl Span {
    /// A span of `ms` milliseconds.
    pub const fn millis(ms: u64) -> Span {
        Span(Duration::from_millis(ms))
    }

    /// A span of `s` seconds.
    pub const fn secs(s: u64) -> Span {
        Span(Duration::from_secs(s))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_duration(self.0).fmt(f)
    }
}

serde_as_text!(Span, |text| {
    let hint = "write it with a unit, as 500ms, 10s or 2m";
    humantime::parse_duration(text).map(Span).map_err(|_| format!("`{text}` is not a duration: {hint}"))
});

json_schema_of!(Span, {
    "type": "string",
    "description": "A duration with its unit: 500ms, 10s, 2m, 1h 30m.",
    "pattern": "^[0-9]+ ?(ns|us|ms|s|sec|m|min|h|hr|d|day|days)( ?[0-9]+ ?(ns|us|ms|s|sec|m|min|h|hr|d))*$"
});
