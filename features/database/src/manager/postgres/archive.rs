//! The instance that keeps pgBackRest's repository: it receives the write-ahead log, makes the backups, and tests them.
//!
//! Its folder is ordinary data, so restic copies it to another node or off-site.

use super::client::Leader;
use super::folders::{remove_folder, until_full, write_private};
use super::pgbackrest;
use super::restore::{self, Target};
use crate::decide::backups::{RestorePlan, Stanza};
use crate::decide::history::{GenerationId, History, ServingPeriod};
use crate::decide::report::{ArchiveReport, PrimaryReport};
use crate::decide::restorable;
use crate::decide::schedule::{ArchiveState, ArchiveStep, TestRestore};
use crate::decide::settings::Settings;
use crate::manager::context::{Manager, stop_signal};
use crate::manager::error::{ManagerError, cannot};
use crate::manager::problem_log::ProblemLog;
use crate::manager::program;
use crate::manager::scratch::Scratch;
use crate::manager::store::RETRY_PAUSE;
use regrow_backoff::Backoff;
use regrow_client::exit::say;
use regrow_model::Time;
use regrow_node::clock::now;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(30);
/// A failover can break a backup, so the first failures are no problem yet.
const FAILURES_TOLERATED: u32 = 2;
const BACKUP_BACKOFF: Backoff = Backoff::secs(10, 600);
/// The time that a copy of the archive waits for the first backup.
const FIRST_BACKUP_TIME_MAX: Duration = Duration::from_secs(60);

struct Archiver<'a> {
    manager: &'a Manager,
    /// The repository may be an older copy, so its write-ahead log counts as complete only from this moment on.
    started: Time,
    failures: u32,
    backup_error: Option<String>,
    tests: Tests,
}

/// The file `tests.json` in the archive's folder.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Tests {
    last: Option<(GenerationId, TestRestore)>,
    error: Option<String>,
    succeeded: Option<Time>,
}

pub(in crate::manager) async fn run(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let stop = stop_signal()?;
    let repository = pgbackrest::repository(&manager.data);
    std::fs::create_dir_all(&repository).map_err(cannot("create", &repository))?;
    pgbackrest::configure_archive(manager, settings, &manager.data)?;
    let mut server = pgbackrest::start_server()?;
    let tests = std::fs::read(tests_file(manager)).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let mut archiver =
        Archiver { manager, started: now(), failures: 0, backup_error: None, tests: tests.unwrap_or_default() };
    tokio::select! {
        biased;
        () = stop => Ok(()),
        error = program::ended("pgBackRest's server", &mut server) => Err(error),
        never = archiver.keep() => match never {},
    }
}

/// Runs before restic copies the archive. A copy without the newest commits is better than none.
pub(in crate::manager) async fn flush(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    super::operation::flush_if_possible(manager, settings).await;
    pgbackrest::configure_archive(manager, settings, &manager.data)?;
    let deadline = Instant::now() + FIRST_BACKUP_TIME_MAX;
    while pgbackrest::stanzas().await?.iter().all(|stanza| stanza.backups.is_empty()) {
        if Instant::now() > deadline {
            return Err(ManagerError::Timeout("the first backup of the database"));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

/// Tests a restored copy of the archive's folder, as a restore of the cluster would use it.
pub(in crate::manager) async fn open_copy(
    manager: &Manager,
    settings: &Settings,
    folder: &Path,
) -> Result<(), ManagerError> {
    let history = manager.store.snapshot().await?.control.history.ok_or(ManagerError::NoBackup)?;
    pgbackrest::configure_archive(manager, settings, folder)?;
    let scratch = Scratch::new("test-of-copy")?;
    let test = async {
        let stanzas = pgbackrest::stanzas().await?;
        let plan =
            RestorePlan::of(&History { is_lost: true, ..history }, &stanzas, None).ok_or(ManagerError::EmptyCopy)?;
        restore::start_planned(&plan, None, &scratch.path().join("data")).await?.stop().await
    };
    tokio::select! {
        result = test => result.map_err(|error| ManagerError::UnusableCopy(Box::new(error))),
        error = until_full(&manager.data) => Err(error),
    }
}

impl Archiver<'_> {
    async fn keep(&mut self) -> Infallible {
        let store = &self.manager.store;
        let mut log = ProblemLog::default();
        loop {
            let Some(snapshot) = log.note("read the store", store.snapshot().await) else {
                tokio::time::sleep(PERIOD).await;
                continue;
            };
            let history = snapshot.control.history.filter(|history| !history.is_lost);
            let pause = match history.zip(snapshot.control.settings) {
                Some((history, settings)) => log.note("keep the archive", self.round(&settings, &history).await),
                None => None,
            };
            store.wait_for_change(snapshot.revision, pause.unwrap_or(PERIOD)).await;
        }
    }

    /// Takes one step, and returns the time until the next.
    async fn round(&mut self, settings: &Settings, history: &History) -> Result<Duration, ManagerError> {
        let store = &self.manager.store;
        let period = history.current;
        self.remove_expired(history).await?;
        let stanzas = pgbackrest::stanzas().await?;
        store.put(store.keys.archive_report(), &self.report(&stanzas, history)).await?;

        let none = Stanza::default();
        let stanza = Stanza::find(&stanzas, period.id).unwrap_or(&none);
        let primary: PrimaryReport = store.get(store.keys.primary_report()).await?.unwrap_or_default();
        let state = ArchiveState {
            backups: &stanza.backups,
            complete_since: whole_seconds(self.started.max(primary.archive_gap_at.unwrap_or_default())),
            tested: self.tests.last.filter(|(id, _)| *id == period.id).map(|(_, test)| test),
            verified: self.tests.succeeded,
            verify_every: settings.verify_every.0,
            disk: self.manager.disk()?,
        };
        match state.due(now()) {
            Some(ArchiveStep::FullBackup) => Ok(self.back_up(settings, "full").await),
            Some(ArchiveStep::DifferentialBackup) => Ok(self.back_up(settings, "diff").await),
            Some(ArchiveStep::Verification) => self.verify(period, stanza, state.tested).await.map(|()| Duration::ZERO),
            Some(ArchiveStep::EarlyExpiry) => {
                say("regrow: the disk is nearly full, so all before the newest full backup is deleted");
                pgbackrest::expire_all_but_newest(period.id).await.map(|()| RETRY_PAUSE)
            }
            None => Ok(PERIOD.min(settings.verify_every.0)),
        }
    }

    fn report(&self, stanzas: &[Stanza], history: &History) -> ArchiveReport {
        let current = history.current.id;
        let repository = pgbackrest::repository(&self.manager.data);
        let logs = history.periods().map(|period| (period.id, pgbackrest::archived_log(&repository, period.id)));
        let newest = Stanza::find(stanzas, current).and_then(|stanza| stanza.backups.last());
        ArchiveReport {
            generation: Some(current),
            oldest: stanzas.iter().flat_map(|stanza| &stanza.backups).map(|backup| backup.ended).min(),
            restorable: restorable::spans(history, stanzas, &logs.collect()),
            newest: newest.map(|backup| backup.ended),
            verified: self.tests.succeeded,
            backup_error: self.backup_error.clone().filter(|_| self.failures > FAILURES_TOLERATED),
            verification_error: self.tests.error.clone(),
            has_damaged_pages: newest.is_some_and(|backup| backup.has_damaged_pages),
        }
    }

    /// Returns the time until the next step.
    async fn back_up(&mut self, settings: &Settings, kind: &str) -> Duration {
        // A database without a primary has an incident of its own.
        let Ok(leader) = Leader::find(self.manager, settings).await else { return RETRY_PAUSE };
        if !leader.is_promoted().await {
            return RETRY_PAUSE;
        }
        let command = || pgbackrest::with_primary(settings, leader.period.id, &leader.server.host);
        let backup = async {
            program::output(command().arg("stanza-create")).await?;
            program::output(command().arg(format!("--type={kind}")).arg("backup")).await
        };
        let result = tokio::select! {
            result = backup => result,
            error = until_full(&self.manager.data) => Err(error),
        };
        self.backup_error = result.err().map(|error| error.to_string());
        let Some(error) = &self.backup_error else {
            say(format!("regrow: made a {kind} backup of {}", leader.period.id));
            self.failures = 0;
            return Duration::ZERO;
        };
        say(format!("regrow: cannot make a backup: {error}"));
        // A restore, an import and an undo stop the server that is being copied.
        if !Leader::find(self.manager, settings).await.is_ok_and(|now| now.period.id == leader.period.id) {
            return RETRY_PAUSE;
        }
        self.failures = self.failures.saturating_add(1);
        BACKUP_BACKOFF.after(self.failures)
    }

    async fn verify(
        &mut self,
        period: ServingPeriod,
        stanza: &Stanza,
        last: Option<TestRestore>,
    ) -> Result<(), ManagerError> {
        let scratch = Scratch::new("test-restore")?;
        let result = tokio::select! {
            result = restore_for_test(period, stanza, scratch.path()) => result,
            error = until_full(&self.manager.data) => Err(error),
        };
        drop(scratch);
        let earlier_failures = last.map_or(0, |test| test.failures);
        let failures = match &result {
            Ok(()) => 0,
            // A further backup would not help.
            Err(ManagerError::DiskFull) => earlier_failures.saturating_add(2),
            Err(_) => earlier_failures.saturating_add(1),
        };
        self.tests.last = Some((period.id, TestRestore { at: now(), failures }));
        self.tests.succeeded = result.is_ok().then(now).or(self.tests.succeeded);
        self.tests.error = result.err().map(|error| error.to_string());
        match &self.tests.error {
            Some(error) => say(format!("regrow: a test restore has failed: {error}")),
            None => say("regrow: a test restore has succeeded"),
        }
        write_private(&tests_file(self.manager), &serde_json::json!(self.tests).to_string())
    }

    async fn remove_expired(&self, history: &History) -> Result<(), ManagerError> {
        let repository = pgbackrest::repository(&self.manager.data);
        for id in history.expired(now()) {
            for part in ["backup", "archive"] {
                remove_folder(&repository.join(part).join(id.to_string())).await?;
            }
        }
        Ok(())
    }
}

/// pgBackRest compares each file with its checksum, and PostgreSQL each record of the write-ahead log.
async fn restore_for_test(period: ServingPeriod, stanza: &Stanza, folder: &Path) -> Result<(), ManagerError> {
    let newest = stanza.backups.last().ok_or(ManagerError::NoBackup)?;
    let standalone = restore::recover(period, stanza, newest, &Target::End, &folder.join("data")).await?;
    restore::check_app_database(&standalone).await?;
    standalone.stop().await
}

/// pgBackRest's times have no fractions.
fn whole_seconds(time: Time) -> Time {
    Time(time.0 / 1_000 * 1_000)
}

fn tests_file(manager: &Manager) -> PathBuf {
    manager.data.join("tests.json")
}
