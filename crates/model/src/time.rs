//! Points in time, always handed in.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A point in time: milliseconds since the Unix epoch, as the node's clock says.
///
/// Pure code gets it as an argument; the simulator makes it up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Time(pub u64);

impl Time {
    /// How long ago `earlier` was; zero when the clock has gone backwards in between.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// This time when the clock is set by so many milliseconds. The epoch stands for "never" and stays.
    pub fn shifted(self, by: i64) -> Time {
        if self.0 == 0 { self } else { Time(self.0.saturating_add_signed(by).max(1)) }
    }

    /// The time of day with milliseconds, UTC: `03:12:44.120`.
    pub fn time_of_day(self) -> String {
        let millis = self.0 % 1000;
        let seconds = self.0 / 1000;
        format!("{:02}:{:02}:{:02}.{millis:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
    }

    /// Date and time of day in UTC, to the second: `2026-12-23T07:00:00Z`.
    pub fn utc(self) -> String {
        let seconds = i64::try_from(self.0 / 1_000).unwrap_or(i64::MAX);
        jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
    }

    /// This time plus `after`, saturating.
    pub fn after(self, after: Duration) -> Time {
        Time(self.0.saturating_add(u64::try_from(after.as_millis()).unwrap_or(u64::MAX)))
    }
}

json_schema_of!(Time, {
    "type": "integer",
    "description": "A point in time: milliseconds since the Unix epoch.",
    "minimum": 0
});
