//! When a member of a PostgreSQL that makes no progress is restarted, or gives up its data.
//!
//! Each moment here is the manager's uptime, so that a wall clock that is set costs no member its data.

use std::time::Duration;

/// An ordinary start takes less.
const START_TIME: Duration = Duration::from_secs(10);
/// A replica that stands still for so long beside a primary lacks a part of the write-ahead log, or is damaged.
const STANDSTILL_MAX: Duration = Duration::from_secs(120);
/// A busy server can refuse connections for a moment.
const SILENCE_MAX: Duration = Duration::from_secs(45);

/// The time in which a member neither responds as the primary, nor streams, nor replays anything.
#[derive(Debug)]
pub(crate) struct Standstill {
    /// Its place in the write-ahead log. `None`: PostgreSQL does not respond.
    position: Option<String>,
    since: Duration,
    /// Since when another member has been seen as the primary without a break.
    primary_since: Option<Duration>,
}

impl Standstill {
    /// Goes on with the earlier one, unless the member has made progress.
    pub(crate) fn at(position: Option<String>, earlier: Option<Standstill>, now: Duration) -> Standstill {
        match earlier {
            Some(earlier) if position.is_none() || position == earlier.position => earlier,
            Some(_) | None => Standstill { position, since: now, primary_since: None },
        }
    }

    pub(crate) fn may_be_starting(&self, now: Duration) -> bool {
        now.saturating_sub(self.since) < START_TIME
    }

    /// Whether PostgreSQL has accepted no connection for too long.
    pub(crate) fn is_silent(&self, now: Duration) -> bool {
        self.position.is_none() && now.saturating_sub(self.since) >= SILENCE_MAX
    }

    pub(crate) fn observe(&mut self, has_other_primary: bool, now: Duration) {
        self.primary_since = has_other_primary.then(|| self.primary_since.unwrap_or(now));
    }

    /// Only the time beside a primary counts. Without one, this member may have the last copy of a commit.
    pub(crate) fn needs_new_copy(&self, now: Duration) -> bool {
        self.primary_since.is_some_and(|since| now.saturating_sub(since) >= STANDSTILL_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each round has its second, the replica's position, and whether there is a primary.
    fn needs_new_copy_after(rounds: &[(u64, Option<&str>, bool)]) -> bool {
        let mut earlier = None;
        let mut verdict = false;
        for (second, position, has_primary) in rounds {
            let now = Duration::from_secs(*second);
            let mut standstill = Standstill::at(position.map(str::to_owned), earlier, now);
            standstill.observe(*has_primary, now);
            verdict = standstill.needs_new_copy(now);
            earlier = Some(standstill);
        }
        verdict
    }

    #[test]
    fn a_replica_that_stands_still_or_crashes_beside_a_primary_starts_again() {
        assert!(needs_new_copy_after(&[(0, Some("0/1"), true), (120, Some("0/1"), true)]));
        assert!(needs_new_copy_after(&[(0, Some("0/1"), true), (60, None, true), (120, Some("0/1"), true)]));
        assert!(!needs_new_copy_after(&[(0, Some("0/1"), true), (119, Some("0/1"), true)]));
    }

    #[test]
    fn only_a_member_that_never_responds_is_silent() {
        let is_silent = |position: Option<&str>, seconds| {
            Standstill::at(position.map(str::to_owned), None, Duration::ZERO).is_silent(Duration::from_secs(seconds))
        };
        assert_eq!([is_silent(None, 44), is_silent(None, 45), is_silent(Some("0/1"), 45)], [false, true, false]);
    }

    #[test]
    fn progress_or_a_time_without_a_primary_keeps_its_data() {
        assert!(!needs_new_copy_after(&[(0, Some("0/1"), true), (600, Some("0/2"), true)]));
        assert!(!needs_new_copy_after(&[(0, None, false), (600, None, true)]));
        assert!(!needs_new_copy_after(&[(0, None, true), (100, None, false), (200, None, true)]));
    }
}
