//! VictoriaLogs answers 200 and drops the lines that exceed its limits, so the client must apply those itself.
//!
//! Source: the flags of VictoriaLogs 1.26, and its `lib/logstorage`.

use super::delivery::Verdict;
use super::protocol::Document;

/// No flag lifts these.
const LINE_BYTES_MAX: u64 = 2 << 20;
const FIELDS_MAX: u64 = 2_000;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
/// A number without a unit counts months.
const MILLISECONDS: &[(&str, u64)] =
    &[("h", HOUR), ("d", DAY), ("w", 7 * DAY), ("", 31 * DAY), ("M", 31 * DAY), ("y", 365 * DAY)];
const BYTES: &[(&str, u64)] = &[("", 1), ("KB", 1_000), ("KiB", 1 << 10), ("MB", 1_000_000), ("MiB", 1 << 20)];

/// The limits of one server.
pub(crate) struct VictoriaLimits {
    line_bytes: u64,
    fields: u64,
    past_ms: u64,
    future_ms: u64,
}

impl VictoriaLimits {
    /// `flags`: the answer to `GET /flags`, which has a line `-name="value"` for each flag that is set.
    pub(crate) fn of(flags: &str) -> VictoriaLimits {
        let flag = |name: &str, units: &[(&str, u64)]| {
            let value = flags.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?.trim_matches('"');
            let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
            Some((number.parse::<f64>().ok()? * units.iter().find(|it| it.0 == unit)?.1 as f64) as u64)
        };
        VictoriaLimits {
            line_bytes: flag("-insert.maxLineSizeBytes", BYTES).unwrap_or(256 << 10).min(LINE_BYTES_MAX),
            fields: flag("-insert.maxFieldsPerLine", &[("", 1)]).unwrap_or(1_000).min(FIELDS_MAX),
            past_ms: flag("-retentionPeriod", MILLISECONDS).unwrap_or(7 * DAY),
            future_ms: flag("-futureRetention", MILLISECONDS).unwrap_or(2 * DAY),
        }
    }

    /// Whether the server has kept a document of a request that it has answered with 200.
    pub(crate) fn verdict(&self, Document { body, time, .. }: &Document, now: u64) -> Verdict {
        let keys = || body.match_indices("\":").filter(|(at, _)| !body[..*at].ends_with('\\')).count() as u64;
        let bytes = body.len() as u64;
        if now.saturating_sub(*time) > self.past_ms {
            Verdict::TooOld("it is older than the server's -retentionPeriod".to_owned())
        } else if time.saturating_sub(now) > self.future_ms {
            Verdict::Refused("its time is beyond the server's -futureRetention".to_owned())
        } else if bytes >= self.line_bytes {
            Verdict::Refused(format!(
                "it has {bytes} bytes, and the server's -insert.maxLineSizeBytes is {}",
                self.line_bytes
            ))
        } else if bytes > self.fields && keys() > self.fields {
            Verdict::Refused("it exceeds the server's -insert.maxFieldsPerLine".to_owned())
        } else {
            Verdict::Accepted
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_replace_the_defaults() {
        let now = 100 * DAY;
        let document = |body, days: u64| Document { time: now - days * DAY, ..Document::new(String::new(), body) };
        let all = [
            document("{}".into(), 6),
            document("{}".into(), 30),
            document("x".repeat(256 << 10), 0),
            document(r#""a":1,"#.repeat(1_001), 0),
        ];
        let kept =
            |flags| all.each_ref().map(|it| matches!(VictoriaLimits::of(flags).verdict(it, now), Verdict::Accepted));
        assert_eq!(kept(""), [true, false, false, false]);
        assert_eq!(kept("-retentionPeriod=\"1\"\n-insert.maxLineSizeBytes=\"1MiB\""), [true, true, true, false]);
        assert_eq!(kept("-retentionPeriod=\"3d\"\n-insert.maxFieldsPerLine=\"1500\""), [false, false, false, true]);
    }
}
