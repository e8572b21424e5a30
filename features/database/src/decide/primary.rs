//! What the primary of a PostgreSQL concludes from its own figures.

use super::history::GenerationId;
use super::loss::{ConfirmedLog, OwnLog};
use super::report::{DropReport, PrimaryReport};
use regrow_model::{InstanceId, Time};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// A segment that waits for so long shows a broken archive. The archive's own start takes much less.
const ARCHIVE_DELAY_MAX: Duration = Duration::from_secs(120);
const SEGMENT_BYTES: u64 = 16 << 20;

/// The result of one query.
#[derive(Default, Deserialize)]
pub(crate) struct Figures {
    /// `None`: the app's database was dropped.
    size_bytes: Option<u64>,
    /// Those that clients other than a superuser can still open.
    free_connections: i64,
    log: OwnLog,
    /// How far each replica that counts for the quorum has replayed the log, the furthest first.
    voter_positions: Option<Vec<u64>>,
    /// By the name of each client that streams.
    lag_bytes: Option<BTreeMap<String, u64>>,
    unarchived_segments: u64,
    /// The age of the oldest of them.
    unarchived_seconds: Option<f64>,
}

/// One round of a primary.
pub(crate) struct PrimaryRound {
    pub(crate) figures: Figures,
    pub(crate) generation: GenerationId,
    /// The number of members that the database is to have.
    pub(crate) size: u32,
    /// Beyond so many bytes, pgBackRest drops the log that waits for it. `None`: the database has no archive.
    pub(crate) unarchived_bytes_max: Option<u64>,
    /// Patroni counts a replica for the quorum, so that replica has all earlier commits.
    pub(crate) has_voters: bool,
    pub(crate) setup_error: Option<String>,
    /// The start of the round of its last report. `None`: it has written none since its promotion.
    pub(crate) previous: Option<Time>,
}

/// The number of replicas that must have a commit.
pub(crate) fn confirmations_needed(size: u32) -> u32 {
    (size / 2).max(1)
}

impl PrimaryRound {
    /// Whether commits are to wait for a replica. A single instance that grows must not refuse them while its first replica
    /// copies the data, and a primary that has lost its replicas must.
    pub(crate) fn is_strict(&self, is_replicated: bool, was_strict: bool) -> bool {
        is_replicated && (was_strict || self.has_voters)
    }

    pub(crate) fn report(&self, earlier: &PrimaryReport, now: Time) -> PrimaryReport {
        let unarchived_bytes = self.stuck_bytes();
        // The former primary may have failed before it had archived all its segments.
        let may_have_gap = unarchived_bytes.is_some() || self.previous.is_none();
        let lag_bytes = self.replica_lags();
        let lacks_replicas = lag_bytes.len() + 1 < self.size as usize;
        let earlier_shortage = if self.previous.is_none() { None } else { earlier.lacks_replicas_since };
        let still_valid = if self.has_lost_commits(earlier) { None } else { earlier.confirmed };
        PrimaryReport {
            size_bytes: self.figures.size_bytes,
            lag_bytes,
            is_missing: self.figures.size_bytes.is_none(),
            last_drop: self.last_drop(earlier, now),
            lacks_connections: self.figures.free_connections <= 0,
            lacks_replicas_since: lacks_replicas.then(|| earlier_shortage.unwrap_or(now)),
            confirmed: self.confirmed().or(still_valid),
            setup_error: self.setup_error.clone(),
            unarchived_bytes,
            archive_gap_at: if may_have_gap { Some(now) } else { earlier.archive_gap_at },
            ..PrimaryReport::default()
        }
    }

    /// Whether it lacks a part of the log that the last report has named as confirmed.
    pub(crate) fn has_lost_commits(&self, earlier: &PrimaryReport) -> bool {
        let confirmed = earlier.confirmed.filter(|confirmed| confirmed.generation == self.generation);
        confirmed.is_some_and(|confirmed| self.figures.log.lacks(confirmed))
    }

    fn last_drop(&self, earlier: &PrimaryReport, now: Time) -> Option<DropReport> {
        let is_own = |drop: &DropReport| drop.generation == self.generation;
        if self.figures.size_bytes.is_some() {
            return earlier.last_drop.filter(|drop| !is_own(drop));
        }
        let new = DropReport { generation: self.generation, after: self.previous.unwrap_or(now) };
        earlier.last_drop.filter(is_own).or(Some(new))
    }

    fn confirmed(&self) -> Option<ConfirmedLog> {
        let needed = confirmations_needed(self.size) as usize;
        let position = *self.figures.voter_positions.as_ref()?.get(needed - 1)?;
        self.has_voters.then_some(ConfirmedLog {
            generation: self.generation,
            timeline: self.figures.log.timeline,
            position,
        })
    }

    /// Other clients, such as pg_basebackup, stream too.
    fn replica_lags(&self) -> BTreeMap<InstanceId, u64> {
        let clients = self.figures.lag_bytes.iter().flatten();
        clients.filter_map(|(name, lag)| Some((name.parse().ok()?, *lag))).collect()
    }

    /// The log that waits for the archive, if it is late or half way to being dropped.
    fn stuck_bytes(&self) -> Option<u64> {
        let bytes_max = self.unarchived_bytes_max?;
        let bytes = self.figures.unarchived_segments * SEGMENT_BYTES;
        let is_late = self.figures.unarchived_seconds.is_some_and(|age| age > ARCHIVE_DELAY_MAX.as_secs_f64());
        (is_late || bytes > bytes_max / 2).then_some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(figures: Figures) -> PrimaryRound {
        let unarchived_bytes_max = Some(10 * SEGMENT_BYTES);
        PrimaryRound {
            figures,
            generation: GenerationId(1),
            size: 3,
            unarchived_bytes_max,
            has_voters: false,
            setup_error: None,
            previous: Some(Time(0)),
        }
    }

    fn with_client(name: &str) -> PrimaryRound {
        round(Figures { lag_bytes: Some([(name.to_owned(), 0)].into()), ..Figures::default() })
    }

    #[test]
    fn commits_wait_from_the_first_voter_on() {
        let with_voter = PrimaryRound { has_voters: true, ..with_client("db-1") };
        assert!(!with_client("db-1").is_strict(true, false));
        assert!(with_voter.is_strict(true, false));
        assert!(round(Figures::default()).is_strict(true, true));
        assert!(!with_voter.is_strict(false, true));
    }

    #[test]
    fn only_members_have_a_lag() {
        let lags = |name| with_client(name).report(&PrimaryReport::default(), Time(1)).lag_bytes.len();
        assert_eq!([lags("db-1"), lags("pg_basebackup")], [1, 0]);
    }

    #[test]
    fn a_log_that_waits_is_reported_before_it_is_dropped() {
        let earlier = PrimaryReport { archive_gap_at: Some(Time(1)), ..PrimaryReport::default() };
        for (segments, seconds, is_stuck) in [(5, 60.0, false), (6, 1.0, true), (1, 121.0, true)] {
            let figures =
                Figures { unarchived_segments: segments, unarchived_seconds: Some(seconds), ..Figures::default() };
            let report = round(figures).report(&earlier, Time(2));
            assert_eq!(report.unarchived_bytes, is_stuck.then_some(segments * SEGMENT_BYTES));
            assert_eq!(report.archive_gap_at, Some(Time(if is_stuck { 2 } else { 1 })));
        }
    }

    #[test]
    fn a_shortage_of_replicas_keeps_its_start_until_a_promotion() {
        let earlier = PrimaryReport { lacks_replicas_since: Some(Time(1)), ..PrimaryReport::default() };
        let since = |round: PrimaryRound| round.report(&earlier, Time(2)).lacks_replicas_since;
        assert_eq!(since(with_client("db-1")), Some(Time(1)));
        assert_eq!(since(PrimaryRound { previous: None, ..with_client("db-1") }), Some(Time(2)));
        assert_eq!(since(PrimaryRound { size: 2, ..with_client("db-1") }), None);
    }

    #[test]
    fn a_position_is_confirmed_by_a_whole_quorum() {
        let position = |size, voters: &[u64]| {
            let figures = Figures { voter_positions: Some(voters.into()), ..Figures::default() };
            PrimaryRound { size, has_voters: true, ..round(figures) }.confirmed().map(|confirmed| confirmed.position)
        };
        assert_eq!([position(3, &[9, 7]), position(5, &[9, 7]), position(5, &[9])], [Some(9), Some(7), None]);
    }

    #[test]
    fn a_promotion_counts_as_a_gap_in_the_archive() {
        let promoted = PrimaryRound { previous: None, ..round(Figures::default()) };
        assert_eq!(promoted.report(&PrimaryReport::default(), Time(2)).archive_gap_at, Some(Time(2)));
    }
}
