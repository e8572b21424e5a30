//! The managers' reports to the leader, and their sum in the database's record.

use super::history::{GenerationId, History};
use super::loss::{ConfirmedLog, LossReport};
use super::settings::{Archive, Settings};
use regrow_model::database::{DatabaseProblem, DatabaseReport, RestorableSpan};
use regrow_model::limits::truncated_output;
use regrow_model::{InstanceId, Name, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time for the first backup of a generation to begin and to end.
const FIRST_BACKUP_WITHIN: Duration = Duration::from_secs(3 * 3_600);
/// One is made each day.
const BACKUP_AGE_MAX: Duration = Duration::from_secs(30 * 3_600);
/// A replica that restarts, or follows a new primary, needs less.
const REPLICA_ABSENCE_MAX: Duration = Duration::from_secs(45);
/// The record has the newest of them.
const SPANS_MAX: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PrimaryReport {
    /// The major version of a Valkey. A PostgreSQL has it in its history.
    pub(crate) version: Option<u32>,
    pub(crate) size_bytes: Option<u64>,
    pub(crate) lag_bytes: BTreeMap<InstanceId, u64>,
    /// Why the logins or the extensions cannot be created.
    pub(crate) setup_error: Option<String>,
    /// The write-ahead log that waits for the archive, if it has waited too long.
    pub(crate) unarchived_bytes: Option<u64>,
    /// The archive may lack some of the log from before this moment, because it was dropped or lost in a failover.
    pub(crate) archive_gap_at: Option<Time>,
    /// A Valkey refuses writes beyond this size.
    pub(crate) size_bytes_max: Option<u64>,
    /// The app's database was dropped.
    pub(crate) is_missing: bool,
    /// The last drop of the app's database. It stays after a restore, because the archive still has that time.
    pub(crate) last_drop: Option<DropReport>,
    /// The app cannot open another connection.
    pub(crate) lacks_connections: bool,
    pub(crate) lacks_replicas_since: Option<Time>,
    pub(crate) confirmed: Option<ConfirmedLog>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DropReport {
    pub(crate) generation: GenerationId,
    /// The primary has last seen the database then.
    pub(crate) after: Time,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ArchiveReport {
    /// The generation that `newest` and the errors are about.
    pub(crate) generation: Option<GenerationId>,
    /// The end of the oldest backup of any generation.
    pub(crate) oldest: Option<Time>,
    pub(crate) restorable: Vec<RestorableSpan>,
    pub(crate) newest: Option<Time>,
    pub(crate) verified: Option<Time>,
    pub(crate) backup_error: Option<String>,
    pub(crate) verification_error: Option<String>,
    /// The newest backup has found pages with wrong checksums.
    pub(crate) has_damaged_pages: bool,
}

/// All that the managers of one database have written. A missing key is the default.
#[derive(Default)]
pub(crate) struct Reports {
    pub(crate) history: Option<History>,
    pub(crate) primary: PrimaryReport,
    pub(crate) archive: ArchiveReport,
    /// Why the database gets no first data.
    pub(crate) founding_error: Option<String>,
    pub(crate) loss: Option<LossReport>,
}

impl PrimaryReport {
    fn replica_problem(&self, name: &Name, now: Time) -> Option<String> {
        let since = self.lacks_replicas_since?;
        let advice = format!("see `regrow explain group/{name}`");
        (now.since(since) >= REPLICA_ABSENCE_MAX)
            .then(|| format!("it has lacked a replica since {}; {advice}", since.utc()))
    }

    fn memory_problem(&self) -> Option<String> {
        let limit = self.size_bytes_max?;
        let is_near = self.size_bytes? >= limit - limit / 10;
        let limit = regrow_text::size(limit);
        is_near.then(|| {
            format!("it refuses writes at {limit}, and has used nine tenths; delete keys, or use larger nodes")
        })
    }
}

impl Reports {
    /// The major version of the data.
    pub(crate) fn version(&self) -> Option<u32> {
        self.history.as_ref().map(|history| history.current.version).or(self.primary.version)
    }

    /// An app's deployer can write the reports, so their size in the record is limited.
    pub(crate) fn sum(&self, name: &Name, settings: &Settings, now: Time) -> DatabaseReport {
        let mut lag_bytes = self.primary.lag_bytes.clone();
        lag_bytes.retain(|replica, _| settings.members.contains_key(replica));
        let problems = self.problems(name, settings, now).into_iter();
        DatabaseReport {
            size_bytes: self.primary.size_bytes,
            lag_bytes,
            oldest_backup: self.archive.oldest,
            restorable: self.restorable(),
            newest_backup: self.archive.newest,
            verified: self.archive.verified,
            former_generations: self.history.as_ref().map_or(0, |history| history.former().count()),
            switched_at: self.history.as_ref().and_then(History::switched_at),
            problems: problems.filter_map(|(kind, text)| Some((kind, one_line(&text?)))).collect(),
        }
    }

    fn restorable(&self) -> Vec<RestorableSpan> {
        let all = &self.archive.restorable;
        let mut spans = all[all.len().saturating_sub(SPANS_MAX)..].to_vec();
        // The archive may not have seen the last switch yet.
        if let Some(history) =
            self.history.as_ref().filter(|history| self.archive.generation != Some(history.current.id))
        {
            spans.iter_mut().for_each(|span| _ = span.until.get_or_insert(Time(history.current.since.0 - 1)));
        }
        if let Some(DropReport { after, .. }) = self.primary.last_drop {
            let has_drop =
                |span: &&mut RestorableSpan| span.from <= after && span.until.is_none_or(|until| after < until);
            spans.iter_mut().filter(has_drop).for_each(|span| span.until = Some(after));
        }
        spans
    }

    fn problems(&self, name: &Name, settings: &Settings, now: Time) -> [(DatabaseProblem, Option<String>); 10] {
        let has_data = self.history.as_ref().is_some_and(|history| !history.is_lost);
        let founding = self.founding_error.as_ref().filter(|_| !has_data).map(|why| format!("it has no data: {why}"));
        let setup =
            self.primary.setup_error.as_ref().map(|why| format!("cannot create its logins or extensions: {why}"));
        let archiving = self.primary.unarchived_bytes.map(|bytes| {
            let waiting = regrow_text::size(bytes);
            format!("{waiting} of its write-ahead log wait for the archive; see `regrow explain group/{name}-archive`")
        });
        let failed = self.archive.backup_error.as_ref().map(|why| format!("cannot back it up: {why}"));
        let late =
            self.is_backup_late(settings, now).then(|| format!("its backup is late; see `regrow logs {name}-archive`"));
        let verification =
            self.archive.verification_error.as_ref().map(|why| format!("a test restore has failed: {why}"));
        let damage = self.archive.has_damaged_pages.then(|| {
            "its last backup found damaged pages; while nothing writes, `regrow db restore --latest` repairs them"
                .to_owned()
        });
        let missing = self.primary.is_missing.then(|| {
            "the app's database was dropped; `regrow db restore --at TIME` returns to a moment before that".to_owned()
        });
        let connections = self
            .primary
            .lacks_connections
            .then(|| "all its connections are in use, so it refuses new ones; give the app smaller pools".to_owned());
        [
            (DatabaseProblem::Missing, missing),
            (DatabaseProblem::Connections, connections),
            (DatabaseProblem::Replicas, self.primary.replica_problem(name, now)),
            (DatabaseProblem::Loss, self.loss.and_then(|loss| loss.problem(now))),
            (DatabaseProblem::Founding, founding),
            (DatabaseProblem::Setup, setup),
            (DatabaseProblem::Archiving, archiving),
            (DatabaseProblem::Backup, failed.or(late)),
            (DatabaseProblem::Verification, damage.or(verification)),
            (DatabaseProblem::Memory, self.primary.memory_problem()),
        ]
    }

    fn is_backup_late(&self, settings: &Settings, now: Time) -> bool {
        let Some(history) = self.history.as_ref().filter(|_| settings.archive != Archive::None) else { return false };
        let newest = self.archive.newest.filter(|_| self.archive.generation == Some(history.current.id));
        let has_had_time = now.since(history.current.since) > FIRST_BACKUP_WITHIN;
        has_had_time && newest.is_none_or(|newest| now.since(newest) > BACKUP_AGE_MAX)
    }
}

fn one_line(text: &str) -> String {
    truncated_output(&text.replace(char::is_control, " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_valkey_has_a_problem_before_it_is_full() {
        let has_problem = |size_bytes, size_bytes_max| {
            let report = PrimaryReport { size_bytes: Some(size_bytes), size_bytes_max, ..PrimaryReport::default() };
            report.memory_problem().is_some()
        };
        assert_eq!(
            [has_problem(89, Some(100)), has_problem(90, Some(100)), has_problem(90, None)],
            [false, true, false]
        );
    }
}
