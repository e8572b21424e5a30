//! The moments that the archive of a PostgreSQL can restore: from the end of a backup to the next gap in the log, or the next switch.

use super::backups::{Backup, Stanza};
use super::history::{GenerationId, History};
use regrow_model::Time;
use regrow_model::database::RestorableSpan;
use std::collections::BTreeMap;

/// A segment reaches the archive at most so long after its last commit: `archive_timeout`, in milliseconds.
const ARCHIVE_DELAY_MS: u64 = 60_000;
/// With segments of 16 MiB. Source: PostgreSQL's xlog_internal.h, `XLogFileName`.
const SEGMENTS_PER_ID: u64 = 0x100;

/// The segments of one generation, by their numbers on any timeline, each with the time at which the archive got it.
#[derive(Default)]
pub(crate) struct ArchivedLog(BTreeMap<u64, Time>);

/// The end of the log that follows a backup without a gap.
enum LogEnd {
    /// Of the newest segment.
    Newest(Time),
    /// Of the last segment before a gap.
    BeforeGap(Time),
}

impl ArchivedLog {
    /// `file`: pgBackRest's name, which is `SEGMENT-CHECKSUM.zst` for a whole segment.
    pub(crate) fn add(&mut self, file: &str, archived: Time) {
        if let Some(number) = file.split_once('-').and_then(|(segment, _)| segment_number(segment)) {
            let known = self.0.entry(number).or_default();
            *known = archived.max(*known);
        }
    }

    /// `None`: it lacks the backup's own log.
    fn end_after(&self, backup: &Backup) -> Option<LogEnd> {
        let first = segment_number(&backup.first_segment)?;
        let mut last = None;
        for (expected, (number, archived)) in (first..).zip(self.0.range(first..)) {
            if *number != expected {
                return last.map(LogEnd::BeforeGap);
            }
            last = Some(*archived);
        }
        last.map(LogEnd::Newest)
    }
}

/// The oldest first.
pub(crate) fn spans(
    history: &History,
    stanzas: &[Stanza],
    logs: &BTreeMap<GenerationId, ArchivedLog>,
) -> Vec<RestorableSpan> {
    let periods = Vec::from_iter(history.earlier.iter().chain([&history.current]));
    let mut spans: Vec<RestorableSpan> = Vec::new();
    for (index, period) in periods.iter().enumerate() {
        let Some((stanza, log)) = Stanza::find(stanzas, period.id).zip(logs.get(&period.id)) else { continue };
        let period_end = periods.get(index + 1).map(|next| Time(next.since.0 - 1));
        for backup in &stanza.backups {
            let from = backup.ended.max(period.since);
            let log_end = match log.end_after(backup) {
                None => continue,
                Some(LogEnd::Newest(archived)) => period_end.map(|_| archived),
                Some(LogEnd::BeforeGap(archived)) => Some(Time(archived.0.saturating_sub(ARCHIVE_DELAY_MS))),
            };
            let until = log_end.into_iter().chain(period_end).min();
            if until.is_some_and(|until| until < from) {
                continue;
            }
            match spans.last_mut() {
                Some(last) if last.until.is_none_or(|end| from.0 <= end.0 + 1) => last.until = until,
                Some(_) | None => spans.push(RestorableSpan { from, until }),
            }
        }
    }
    spans
}

fn segment_number(name: &str) -> Option<u64> {
    let [id, segment] = [name.get(8..16)?, name.get(16..)?].map(|digits| u32::from_str_radix(digits, 16).ok());
    Some(u64::from(id?) * SEGMENTS_PER_ID + u64::from(segment?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::history::ServingPeriod;

    const MINUTE: u64 = 60_000;

    /// A generation, the minute and the first segment of each backup, and its segments. Segment N is archived in minute N.
    type Generation<'a> = (u32, &'a [(u64, u64)], &'a [u64]);

    fn name(number: u64) -> String {
        format!("00000001{:08X}{:08X}", number / SEGMENTS_PER_ID, number % SEGMENTS_PER_ID)
    }

    /// `periods`: each generation with its first minute. The result is in minutes too.
    fn spans_of(periods: &[(u32, u64)], generations: &[Generation<'_>]) -> Vec<(u64, Option<u64>)> {
        let period = |(id, minute): &(u32, u64)| ServingPeriod {
            id: GenerationId(*id),
            version: 18,
            since: Time(minute * MINUTE),
        };
        let history = periods.iter().map(period).fold(None, |before, next| Some(History::after(before.as_ref(), next)));
        let mut stanzas = Vec::new();
        let mut logs = BTreeMap::<_, ArchivedLog>::new();
        for (id, backups, segments) in generations {
            let backup = |(minute, first): &(u64, u64)| Backup {
                ended: Time(minute * MINUTE),
                first_segment: name(*first),
                ..Backup::default()
            };
            let id = GenerationId(*id);
            stanzas.push(Stanza {
                name: id.to_string(),
                backups: backups.iter().map(backup).collect(),
                last_segment: None,
            });
            for number in *segments {
                logs.entry(id).or_default().add(&format!("{}-5c1e.zst", name(*number)), Time(number * MINUTE));
            }
        }
        let found = spans(&history.expect("a period"), &stanzas, &logs);
        found.iter().map(|span| (span.from.0 / MINUTE, span.until.map(|until| until.0.div_ceil(MINUTE)))).collect()
    }

    #[test]
    fn an_unbroken_log_is_one_span_up_to_the_present() {
        assert_eq!(spans_of(&[(1, 0)], &[(1, &[(254, 254), (256, 256)], &[254, 255, 256, 257])]), [(254, None)]);
    }

    #[test]
    fn a_gap_lasts_until_the_next_backup() {
        assert_eq!(spans_of(&[(1, 0)], &[(1, &[(1, 1), (9, 9)], &[1, 2, 3, 4, 7, 8, 9])]), [(1, Some(3)), (9, None)]);
    }

    #[test]
    fn a_new_generation_begins_with_its_first_backup_and_an_earlier_one_at_once() {
        let generations = [(1, &[(1, 1)][..], &[1, 2, 3, 4][..]), (2, &[(5, 5)], &[5, 6, 7, 8])];
        assert_eq!(spans_of(&[(1, 0), (2, 3)], &generations), [(1, Some(3)), (5, None)]);
        assert_eq!(spans_of(&[(1, 0), (2, 3), (1, 7)], &generations), [(1, Some(3)), (5, None)]);
        assert_eq!(spans_of(&[(1, 0), (2, 3)], &generations[..1]), [(1, Some(3))]);
    }

    #[test]
    fn the_log_of_a_lost_generation_ends_before_its_successor() {
        assert_eq!(spans_of(&[(1, 0), (2, 60)], &[(1, &[(1, 1)], &[1, 2])]), [(1, Some(2))]);
    }
}
