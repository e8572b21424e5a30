//! Restores data from the archive: for a new generation, and for a test.

use super::folders::remove_folder;
use super::operation::{Running, flush_if_possible, replace_data};
use super::pgbackrest::{self, Stanza};
use super::setup;
use super::standalone::{Standalone, remove_patroni};
use crate::decide::history::Period;
use crate::decide::schedule::Backup;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::Time;
use std::path::Path;

/// A damaged backup is passed over, because an earlier one and the write-ahead log give the same data.
const BACKUPS_TRIED: usize = 3;
/// The parameters that pgBackRest writes for the recovery.
const RECOVERY_PARAMETERS: [&str; 3] = ["restore_command", "recovery_target_time", "recovery_target_action"];

pub(in crate::manager) async fn run(
    manager: &Manager,
    settings: &Settings,
    at: Option<Time>,
) -> Result<(), ManagerError> {
    flush_if_possible(manager, settings).await;
    let fill = async |running: &Running<'_>| prepare(manager, settings, running, at).await;
    replace_data(manager, settings, "a restore", fill).await
}

/// Returns the major version of the restored data.
pub(super) async fn prepare(
    manager: &Manager,
    settings: &Settings,
    running: &Running<'_>,
    at: Option<Time>,
) -> Result<u32, ManagerError> {
    if !matches!(settings.archive, Archive::At(_)) {
        return Err(ManagerError::NoArchive);
    }
    pgbackrest::configure_member(manager, settings)?;
    let stanzas = pgbackrest::stanzas().await?;
    let history = running.history.as_ref().ok_or(ManagerError::NoBackup)?;
    let with_backups = |period: Period| {
        let stanza = Stanza::find(&stanzas, period.id).filter(|stanza| !stanza.backups.is_empty())?;
        Some((period, stanza))
    };
    let found = match at {
        Some(moment) => history.at(moment).and_then(with_backups),
        // The copy of the archive can be older than that of the history.
        None if history.is_lost => history.periods().find_map(with_backups),
        None => with_backups(history.current),
    };
    let (period, stanza) = found.ok_or(ManagerError::NoBackup)?;
    let usable = stanza.backups.iter().rev().filter(|backup| at.is_none_or(|moment| backup.ended <= moment));
    let mut first_error = None;
    for backup in usable.take(BACKUPS_TRIED) {
        say(format!("Restoring the backup of {}, and replaying the write-ahead log.", backup.ended.utc()));
        match recover(period, stanza, backup, at, &running.data()).await {
            Ok(standalone) => {
                setup::logins(&standalone.server, &manager.credentials, settings).await?;
                standalone.stop().await?;
                return Ok(period.version);
            }
            Err(error) => _ = first_error.get_or_insert(error),
        }
    }
    Err(first_error.unwrap_or(ManagerError::NoBackup))
}

/// Starts a server on the data of a moment. `None`: of the last commit in the archive.
pub(super) async fn recover(
    period: Period,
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
    if let Some(last) = stanza.last_segment.as_ref().filter(|_| at.is_none()) {
        let replayed = server.query("select pg_walfile_name(pg_last_wal_replay_lsn() - 1)").await?;
        if position(&replayed) < position(last) {
            standalone.stop().await?;
            return Err(ManagerError::Gap);
        }
    }
    server.query(&String::from_iter(RECOVERY_PARAMETERS.map(|name| format!("alter system reset {name};\n")))).await?;
    Ok(standalone)
}

/// The name of a segment without its timeline.
fn position(segment: &str) -> &str {
    segment.get(8..).unwrap_or_default()
}

/// As `2027-01-04 07:00:00.250+00`.
fn timestamp(moment: Time) -> String {
    format!("{}.{:03}+00", moment.utc().replace('T', " ").trim_end_matches('Z'), moment.0 % 1_000)
}
