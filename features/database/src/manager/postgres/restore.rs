//! Restores data from the archive: for a new generation, for a dump, and for a test.

use super::collations::{self, Scope};
use super::folders::remove_folder;
use super::operation::{RunningOperation, flush_if_possible, replace_data, with_workspace};
use super::standalone::{Standalone, remove_patroni};
use super::{dropped, pgbackrest, setup};
use crate::decide::backups::{Backup, RestorePlan, Stanza};
use crate::decide::history::ServingPeriod;
use crate::decide::report::ArchiveReport;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::Time;
use regrow_model::database::{APP_ROLE, RestorableSpan};
use std::path::Path;

/// The parameters that pgBackRest writes for the recovery.
const RECOVERY_PARAMETERS: [&str; 5] = [
    "restore_command",
    "recovery_target_time",
    "recovery_target_lsn",
    "recovery_target_inclusive",
    "recovery_target_action",
];
/// PostgreSQL's message if the log has no commit after the target.
const TARGET_NOT_REACHED: &str = "recovery ended before configured recovery target was reached";

/// Where a recovery ends.
pub(super) enum Target {
    /// At the last commit in the archive.
    End,
    Moment(Time),
    /// Before the record at this position.
    Before(String),
}

pub(in crate::manager) async fn run(
    manager: &Manager,
    settings: &Settings,
    at: Option<Time>,
) -> Result<(), ManagerError> {
    flush_if_possible(manager, settings).await;
    let fill = async |operation: &RunningOperation<'_>| prepare(manager, settings, operation, at).await;
    replace_data(manager, settings, "a restore", fill).await
}

/// Writes a dump of the data of a moment to standard output. The data that serves stays as it is.
pub(in crate::manager) async fn export(
    manager: &Manager,
    settings: &Settings,
    at: Time,
    arguments: &[String],
) -> Result<(), ManagerError> {
    flush_if_possible(manager, settings).await;
    let dump = async |operation: &RunningOperation<'_>| {
        let (standalone, _) = start_earlier(manager, settings, operation, Some(at)).await?;
        let dumped = program::run(&mut standalone.server.dump(arguments)).await;
        dumped.and(standalone.stop().await)
    };
    with_workspace(manager, settings, "an export of earlier data", dump).await
}

/// Returns the major version of the restored data.
pub(super) async fn prepare(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
    at: Option<Time>,
) -> Result<u32, ManagerError> {
    let (standalone, version) = start_earlier(manager, settings, operation, at).await?;
    setup::logins(&standalone.server, &manager.credentials, settings).await?;
    standalone.server.as_login(manager, settings).query("select count(*) from pg_catalog.pg_class").await?;
    collations::rebuild_indexes(&standalone.server, Scope::Changed).await?;
    standalone.stop().await?;
    Ok(version)
}

/// Starts a server in the operation's workspace that has the app's database. Also returns its major version.
pub(super) async fn start_earlier(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
    at: Option<Time>,
) -> Result<(Standalone, u32), ManagerError> {
    if !matches!(settings.archive, Archive::At(_)) {
        return Err(ManagerError::NoArchive);
    }
    pgbackrest::configure_member(manager, settings)?;
    let stanzas = pgbackrest::stanzas().await?;
    let history = operation.history.as_ref().ok_or(ManagerError::NoBackup)?;
    let plan = RestorePlan::of(history, &stanzas, at).ok_or(ManagerError::NoBackup)?;
    let data = operation.data();
    let started = match (start_planned(&plan, at, &data).await, at) {
        // A generation has no commit after its last moments.
        (Err(ManagerError::LogEndsEarlier), Some(moment)) if has_ended_after(manager, moment).await? => {
            start_planned(&plan, None, &data).await
        }
        (started, _) => started,
    };
    Ok((started?, plan.period.version))
}

/// Whether the archive has the whole log up to a switch after this moment.
async fn has_ended_after(manager: &Manager, moment: Time) -> Result<bool, ManagerError> {
    let store = &manager.store;
    let report: ArchiveReport = store.get(store.keys.archive_report()).await?.unwrap_or_default();
    let history = store.snapshot().await?.control.history;
    let is_of_earlier_period = history.is_some_and(|history| moment < history.current.since);
    let is_covered = |span: &RestorableSpan| span.from <= moment && span.until.is_none_or(|until| moment <= until);
    Ok(is_of_earlier_period && report.restorable.iter().any(is_covered))
}

/// Starts a server from the first backup that works.
pub(super) async fn start_planned(
    plan: &RestorePlan<'_>,
    at: Option<Time>,
    data: &Path,
) -> Result<Standalone, ManagerError> {
    let mut first_error = None;
    for backup in &plan.backups {
        say(format!("Restoring the backup of {}, and replaying the write-ahead log.", backup.ended.utc()));
        match start_from(plan, backup, at, data).await {
            Ok(standalone) => return Ok(standalone),
            // An earlier backup would replay the same log.
            Err(error @ (ManagerError::Dropped | ManagerError::LogEndsEarlier)) => return Err(error),
            Err(error) => _ = first_error.get_or_insert(error),
        }
    }
    Err(first_error.unwrap_or(ManagerError::NoBackup))
}

async fn start_from(
    plan: &RestorePlan<'_>,
    backup: &Backup,
    at: Option<Time>,
    data: &Path,
) -> Result<Standalone, ManagerError> {
    let mut standalone =
        recover(plan.period, plan.stanza, backup, &at.map_or(Target::End, Target::Moment), data).await?;
    if at.is_some() && app_database(&standalone).await? == AppDatabase::Invalid {
        let position = dropped::start_of_drop(&standalone.server, data).await?;
        standalone.stop().await?;
        say("The next commit after that moment drops the database, so the log is replayed again, up to its beginning.");
        let target = Target::Before(position.ok_or(ManagerError::Dropped)?);
        standalone = recover(plan.period, plan.stanza, backup, &target, data).await?;
    }
    check_app_database(&standalone).await?;
    Ok(standalone)
}

#[derive(PartialEq, Eq)]
enum AppDatabase {
    Valid,
    /// A `DROP DATABASE` has begun, and has not committed.
    Invalid,
    Absent,
}

async fn app_database(standalone: &Standalone) -> Result<AppDatabase, ManagerError> {
    let limit =
        standalone.server.query(&format!("select datconnlimit from pg_database where datname = '{APP_ROLE}'")).await?;
    Ok(match limit.as_str() {
        "" => AppDatabase::Absent,
        "-2" => AppDatabase::Invalid,
        _ => AppDatabase::Valid,
    })
}

/// Fails unless the app's database responds to a query.
pub(super) async fn check_app_database(standalone: &Standalone) -> Result<(), ManagerError> {
    if app_database(standalone).await? != AppDatabase::Valid {
        return Err(ManagerError::Dropped);
    }
    standalone.server.of_app().query("select count(*) from pg_catalog.pg_class").await.map(drop)
}

/// Starts a server on the data that a backup and the log give.
pub(super) async fn recover(
    period: ServingPeriod,
    stanza: &Stanza,
    backup: &Backup,
    target: &Target,
    data: &Path,
) -> Result<Standalone, ManagerError> {
    remove_folder(data).await?;
    let mut restore = pgbackrest::in_stanza(period.id);
    restore.arg(format!("--pg1-path={}", data.display())).arg(format!("--set={}", backup.label));
    // The plan tries such a backup last. All its other pages are better than none.
    restore.env("PGBACKREST_CHECKSUM_PAGE_ERROR", "n");
    match target {
        Target::End => {}
        Target::Moment(moment) => {
            restore.args(["--type=time", "--target-action=promote"]).arg(format!("--target={}", timestamp(*moment)));
        }
        Target::Before(position) => {
            restore
                .args(["--type=lsn", "--target-exclusive", "--target-action=promote"])
                .arg(format!("--target={position}"));
        }
    }
    program::output(restore.arg("restore")).await?;
    remove_patroni(data)?;

    let standalone = Standalone::start(period.version, data).await.map_err(|error| match error {
        ManagerError::Program { output, .. } if output.contains(TARGET_NOT_REACHED) => ManagerError::LogEndsEarlier,
        other => other,
    })?;
    let server = &standalone.server;
    // Without a target, PostgreSQL takes a missing segment for the end of the log.
    if matches!(target, Target::End) {
        let replayed = server.query("select pg_walfile_name(pg_last_wal_replay_lsn() - 1)").await?;
        if stanza.goes_beyond(&replayed) {
            standalone.stop().await?;
            return Err(ManagerError::Gap);
        }
    }
    server.query(&String::from_iter(RECOVERY_PARAMETERS.map(|name| format!("alter system reset {name};\n")))).await?;
    Ok(standalone)
}

/// As `2027-01-04 07:00:00.250+00`.
fn timestamp(moment: Time) -> String {
    format!("{}.{:03}+00", moment.utc().replace('T', " ").trim_end_matches('Z'), moment.0 % 1_000)
}
