//! The `Retry-After` header.

use jiff::Timestamp;
use std::time::Duration;

/// A longer wait would silence a client.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// The wait that a server asks for, up to an hour.
pub fn retry_after(text: &str, now: Timestamp) -> Option<Duration> {
    Some(unbounded(text, now)?.min(RETRY_AFTER_MAX))
}

/// Seconds, or a date. Source: RFC 9110, section 10.2.3.
pub fn unbounded(text: &str, now: Timestamp) -> Option<Duration> {
    let until_date = || Some(jiff::fmt::rfc2822::parse(text).ok()?.timestamp().as_second() - now.as_second());
    let seconds: i64 = text.trim().parse().ok().or_else(until_date)?;
    Some(Duration::from_secs(seconds.max(1).unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        for (text, seconds) in [
            ("30", Some(30)),
            ("0", Some(1)),
            ("999999", Some(3_600)),
            ("Thu, 01 Jan 1970 00:02:00 GMT", Some(120)),
            ("soon", None),
        ] {
            assert_eq!(retry_after(text, Timestamp::UNIX_EPOCH), seconds.map(Duration::from_secs), "{text}");
        }
    }
}
