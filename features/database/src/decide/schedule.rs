//! When the archive of a PostgreSQL makes a backup, tests one, or deletes some early.

use super::backups::Backup;
use regrow_control::doctor::resources::Capacity;
use regrow_model::Time;
use std::time::Duration;

/// pgBackRest keeps the newest one that is older than 7 days, so the archive reaches back 7 to 14 days.
const FULL_EVERY: Duration = Duration::from_secs(7 * 24 * 3_600);
/// A restore replays at most so much of the write-ahead log.
const DIFFERENTIAL_EVERY: Duration = Duration::from_secs(24 * 3_600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArchiveStep {
    FullBackup,
    DifferentialBackup,
    Verification,
    /// Deletes all before the newest full backup.
    EarlyExpiry,
}

/// The state of the current generation's backups.
pub(crate) struct ArchiveState<'a> {
    /// The oldest first.
    pub(crate) backups: &'a [Backup],
    /// The write-ahead log may have a gap before this moment, which no earlier backup gets past.
    pub(crate) complete_since: Time,
    /// The last test restore of this generation.
    pub(crate) tested: Option<TestRestore>,
    /// When a test restore last succeeded.
    pub(crate) verified: Option<Time>,
    pub(crate) verify_every: Duration,
    /// In bytes.
    pub(crate) disk: Capacity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct TestRestore {
    pub(crate) at: Time,
    /// How many in a row have failed.
    pub(crate) failures: u32,
}

impl ArchiveState<'_> {
    pub(crate) fn due(&self, now: Time) -> Option<ArchiveStep> {
        let (Some(newest), Some(full)) = (self.backups.last(), self.backups.iter().rfind(|backup| backup.is_full))
        else {
            return Some(ArchiveStep::FullBackup);
        };
        if self.must_make_room(full) {
            return Some(ArchiveStep::EarlyExpiry);
        }
        // Only the first failure counts as damage. Further full backups would only fill the disk.
        let first_failure = self.tested.filter(|test| test.failures == 1).map(|test| test.at);
        if now.since(full.began) >= FULL_EVERY || first_failure.is_some_and(|failed| full.ended < failed) {
            return Some(ArchiveStep::FullBackup);
        }
        if now.since(newest.began) >= DIFFERENTIAL_EVERY || newest.began < self.complete_since {
            return Some(ArchiveStep::DifferentialBackup);
        }
        let is_test_due = self.tested.is_none_or(|test| now.since(test.at) >= self.verify_every);
        (is_test_due || first_failure.is_some()).then_some(ArchiveStep::Verification)
    }

    /// Without room for the next full backup, none would ever expire, and the log would fill the disk. Older backups go only when
    /// the newest full one has proved to work.
    fn must_make_room(&self, newest_full: &Backup) -> bool {
        let is_nearly_full = self.disk.free < self.disk.total / 10;
        let has_older = self.backups.first() != Some(newest_full);
        let is_proved = self.tested.is_some() && self.verified.is_some_and(|verified| verified >= newest_full.ended);
        is_nearly_full && has_older && is_proved && !newest_full.has_damaged_pages
    }
}

#[cfg(test)]
mod tests {
    use super::ArchiveStep::*;
    use super::*;

    fn hour(number: u64) -> Time {
        Time(number * 3_600_000)
    }

    fn backup(at: u64, is_full: bool) -> Backup {
        Backup { is_full, began: hour(at), ended: hour(at), ..Backup::default() }
    }

    #[test]
    fn a_full_disk_costs_only_backups_that_a_tested_one_follows() {
        let both = [backup(1, true), backup(5, true)];
        for (backups, verified, free, expected) in
            [(&both[..], 6, 9, Some(EarlyExpiry)), (&both, 6, 10, None), (&both, 4, 9, None), (&both[1..], 6, 9, None)]
        {
            let state = ArchiveState {
                backups,
                complete_since: hour(0),
                tested: Some(TestRestore { at: hour(verified), failures: 0 }),
                verified: Some(hour(verified)),
                verify_every: DIFFERENTIAL_EVERY,
                disk: Capacity { free, total: 100 },
            };
            assert_eq!(state.due(hour(7)), expected, "{} {verified} {free}", backups.len());
        }
    }

    #[test]
    fn backups_and_tests_are_due_in_turn() {
        // The hours of the full and the differential backups, the last gap, the last test with its failures, and now.
        for (full, differential, gap, tested, now, expected) in [
            (None, None, 0, None, 1, Some(FullBackup)),
            (Some(1), None, 0, None, 2, Some(Verification)),
            (Some(1), None, 0, Some((2, 0)), 3, None),
            (Some(1), None, 3, Some((2, 0)), 3, Some(DifferentialBackup)),
            (Some(1), None, 0, Some((2, 0)), 25, Some(DifferentialBackup)),
            (Some(1), Some(25), 0, Some((2, 0)), 26, Some(Verification)),
            (Some(1), Some(160), 0, Some((161, 0)), 169, Some(FullBackup)),
            (Some(1), None, 0, Some((2, 1)), 3, Some(FullBackup)),
            (Some(3), None, 0, Some((2, 1)), 4, Some(Verification)),
            (Some(3), None, 0, Some((4, 2)), 5, None),
        ] {
            let backups = Vec::from_iter(
                full.map(|at| backup(at, true)).into_iter().chain(differential.map(|at| backup(at, false))),
            );
            let state = ArchiveState {
                backups: &backups,
                complete_since: hour(gap),
                tested: tested.map(|(at, failures)| TestRestore { at: hour(at), failures }),
                verified: None,
                verify_every: DIFFERENTIAL_EVERY,
                disk: Capacity { free: 50, total: 100 },
            };
            assert_eq!(state.due(hour(now)), expected, "{full:?} {differential:?} {gap} {tested:?} {now}");
        }
    }
}
