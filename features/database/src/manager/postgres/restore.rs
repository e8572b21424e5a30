//! Restores data from the archive: for a new generation, for a dump, and for a test.

use super::folders::remove_folder;
use super::operation::{RunningOperation, flush_if_possible, replace_data, with_workspace};
use super::standalone::{Standalone, remove_patroni};
use super::{pgbackrest, setup};
use crate::decide::backups::{Backup, RestorePlan, Stanza};
use crate::decide::history::ServingPeriod;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::Time;
use std::path::Path;

/// The parameters that pgBackRest writes for the recovery.
const RECOVERY_PARAMETERS: [&str; 3] = ["restore_command", "recovery_target_time", "recovery_target_action"];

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
    standalone.stop().await?;
    Ok(version)
}

/// Starts a server in the operation's workspace from the first backup that works. Also returns its major version.
async fn start_earlier(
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
    let mut first_error = None;
    for backup in plan.backups {
        say(format!("Restoring the backup of {}, and replaying the write-ahead log.", backup.ended.utc()));
        match recover(plan.period, plan.stanza, backup, at, &operation.data()).await {
            Ok(standalone) => return Ok((standalone, plan.period.version)),
            Err(error) => _ = first_error.get_or_insert(error),
        }
    }
    Err(first_error.unwrap_or(ManagerError::NoBackup))
}

/// Starts a server on the data of a moment. `None`: of the last commit in the archive.
pub(super) async fn recover(
    period: ServingPeriod,
    stanza: &Stanza,
    backup: &Backup,
    at: Option<Time>,
    data: &Path,
) -> Result<Standalone, ManagerError> {
    remove_folder(data).await?;
    let mut restore = pgbackrest::in_stanza(period.id);
    restore.arg(format!("--pg1-path={}", data.display())).arg(format!("--set={}", backup.label));
    if let Some(moment) = at {
        restore.args(["--type=time", "--target-action=promote"]).arg(format!("--target={}", timestamp(moment)));
    }
    program::output(restore.arg("restore")).await?;
    remove_patroni(data)?;

    let standalone = Standalone::start(period.version, data).await?;
    let server = &standalone.server;
    // Without a target, PostgreSQL takes a missing segment for the end of the log.
    if at.is_none() {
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
