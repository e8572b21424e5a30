//! The configuration and the commands of pgBackRest. The archive has the repository, and all others reach it by TLS.

use super::certificates::{self, AUTHORITY, CERTIFICATE, COMMON_NAME, KEY};
use super::folders::update_private;
use super::{RUN_FOLDER, SUPERUSER};
use crate::decide::backups::{Backup, Stanza};
use crate::decide::history::GenerationId;
use crate::decide::restorable::ArchivedLog;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use crate::manager::runtime::PGBACKREST;
use regrow_model::Time;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tokio::process::{Child, Command};

pub(super) const CONFIG_VARIABLE: &str = "PGBACKREST_CONFIG";
pub(super) const CONFIG: &str = "/run/postgresql/pgbackrest.conf";
const PUSH_SCRIPT: &str = "/run/postgresql/push.sh";

/// Source: pgBackRest's `info --output=json`.
#[derive(Deserialize)]
struct StanzaInfo {
    name: String,
    #[serde(default)]
    backup: Vec<BackupInfo>,
    #[serde(default)]
    archive: Vec<ArchiveInfo>,
    status: StatusInfo,
}

#[derive(Deserialize)]
struct BackupInfo {
    label: String,
    #[serde(rename = "type")]
    kind: String,
    timestamp: BackupSeconds,
    archive: BackupSegments,
    /// It has found pages with wrong checksums.
    #[serde(default)]
    error: bool,
}

#[derive(Deserialize)]
struct BackupSeconds {
    start: u64,
    stop: u64,
}

#[derive(Deserialize)]
struct BackupSegments {
    start: Option<String>,
}

#[derive(Deserialize)]
struct ArchiveInfo {
    max: Option<String>,
}

#[derive(Deserialize)]
struct StatusInfo {
    code: u32,
}

/// `info` exits with 0 and names a stanza `[invalid]` if it cannot read the repository.
const UNREADABLE_STATUS: u32 = 99;

/// The folder with the backups, in that of the archive.
pub(super) fn repository(archive: &Path) -> PathBuf {
    archive.join("repository")
}

/// The segments of a generation. They are in `archive/STANZA/VERSION/ID/`.
pub(super) fn archived_log(repository: &Path, id: GenerationId) -> ArchivedLog {
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let versions = entries(repository.join("archive").join(id.to_string()));
    let files = versions.flat_map(|version| entries(version.path())).flat_map(|folder| entries(folder.path()));
    let mut log = ArchivedLog::default();
    for file in files {
        if let Ok(metadata) = file.metadata() {
            let archived = Time((metadata.mtime() * 1_000 + metadata.mtime_nsec() / 1_000_000).unsigned_abs());
            log.add(&file.file_name().to_string_lossy(), archived);
        }
    }
    log
}

/// Writes the configuration of a member, or of a command beside one.
pub(super) fn configure_member(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let ports = settings.ports();
    let queue_max = manager.node_size(settings)?.unarchived_max();
    // Without a host, pgBackRest would look for a repository on this node.
    let host = match &settings.archive {
        Archive::At(address) => address,
        Archive::None | Archive::Unplaced => &manager.address,
    };
    let mut options = remote_options("repo1", host, ports.archive);
    options.push(format!("archive-push-queue-max={queue_max}MiB"));
    update_private(PUSH_SCRIPT.as_ref(), include_str!("push.sh"))?;
    configure(manager, ports.backup, &options)
}

/// `archive`: its folder, or a copy of that.
pub(super) fn configure_archive(manager: &Manager, settings: &Settings, archive: &Path) -> Result<(), ManagerError> {
    let path = format!("repo1-path={}", repository(archive).display());
    let retention = ["repo1-retention-full-type=time", "repo1-retention-full=7"];
    let options =
        Vec::from_iter([&path, "repo1-bundle=y", "start-fast=y"].into_iter().chain(retention).map(str::to_owned));
    configure(manager, settings.ports().archive, &options)
}

pub(super) fn start_server() -> Result<Child, ManagerError> {
    program::start(command().arg("server"))
}

/// The `archive_command` of a generation.
pub(super) fn archive_command(settings: &Settings, id: GenerationId) -> String {
    let data = regrow_text::shell::word(&members_data(settings, id)).replace('%', "%%");
    // A primary that shuts down waits for this command.
    format!("sh {PUSH_SCRIPT} %p {PGBACKREST} --config={CONFIG} --stanza={id} --pg1-path={data} --io-timeout=10")
}

/// Sends the segments that a former primary has left. PostgreSQL archives nothing while it is a replica, and its successor takes
/// them for archived.
pub(super) async fn push_leftovers(id: GenerationId, data: &Path) -> Result<(), ManagerError> {
    let log = data.join("pg_wal");
    let statuses = log.join("archive_status");
    let entries = std::fs::read_dir(&statuses).map_err(cannot("read", &statuses))?;
    let names = BTreeSet::from_iter(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()));
    for segment in names.iter().filter_map(|name| name.strip_suffix(".ready")) {
        let mut push = program::command("sh");
        push.arg(PUSH_SCRIPT).arg(log.join(segment)).arg(PGBACKREST).env(CONFIG_VARIABLE, CONFIG);
        push.arg(format!("--stanza={id}")).arg(format!("--pg1-path={}", data.display())).arg("--io-timeout=10");
        program::output(&mut push).await?;
        let [ready, done] = ["ready", "done"].map(|status| statuses.join(format!("{segment}.{status}")));
        std::fs::rename(&ready, done).map_err(cannot("rename", &ready))?;
    }
    Ok(())
}

/// A command of the archive that reads from the primary at `address`.
pub(super) fn with_primary(settings: &Settings, id: GenerationId, address: &str) -> Command {
    let ports = settings.ports();
    let mut options = remote_options("pg1", address, ports.backup);
    options.extend([
        format!("pg1-path={}", members_data(settings, id)),
        format!("pg1-port={}", ports.server),
        format!("pg1-socket-path={RUN_FOLDER}"),
        format!("pg1-user={SUPERUSER}"),
    ]);
    let mut command = in_stanza(id);
    command.args(options.iter().map(|option| format!("--{option}")));
    command
}

/// Deletes all that only restores to a time before the newest full backup need.
pub(super) async fn expire_all_but_newest(id: GenerationId) -> Result<(), ManagerError> {
    let retention = ["--repo1-retention-full-type=count", "--repo1-retention-full=1"];
    program::output(in_stanza(id).args(retention).arg("expire")).await.map(drop)
}

pub(super) fn in_stanza(id: GenerationId) -> Command {
    let mut command = command();
    command.arg(format!("--stanza={id}"));
    command
}

pub(super) async fn stanzas() -> Result<Vec<Stanza>, ManagerError> {
    let json =
        program::output(command().args(["--io-timeout=10", "--log-level-stderr=off", "--output=json", "info"])).await?;
    let infos: Vec<StanzaInfo> = serde_json::from_str(&json).map_err(|_| ManagerError::Output("pgbackrest info"))?;
    if !infos.is_empty() && infos.iter().all(|info| info.status.code == UNREADABLE_STATUS && info.name.starts_with('['))
    {
        return Err(ManagerError::NoArchive);
    }
    Ok(infos.into_iter().map(Stanza::from).collect())
}

impl From<StanzaInfo> for Stanza {
    fn from(info: StanzaInfo) -> Stanza {
        // The times are whole seconds, and a backup can be restored only to a moment after its end.
        let backup = |backup: BackupInfo| Backup {
            is_full: backup.kind == "full",
            began: Time(backup.timestamp.start * 1_000),
            ended: Time((backup.timestamp.stop + 1) * 1_000),
            first_segment: backup.archive.start.unwrap_or_default(),
            has_damaged_pages: backup.error,
            label: backup.label,
        };
        Stanza {
            name: info.name,
            backups: info.backup.into_iter().map(backup).collect(),
            last_segment: info.archive.into_iter().filter_map(|archive| archive.max).max(),
        }
    }
}

fn command() -> Command {
    let mut command = program::command(PGBACKREST);
    command.env(CONFIG_VARIABLE, CONFIG);
    command
}

fn members_data(settings: &Settings, id: GenerationId) -> String {
    format!("{}/{id}", settings.members_folder)
}

/// `side`: `repo1` or `pg1`.
fn remote_options(side: &str, address: &str, port: u16) -> Vec<String> {
    vec![
        format!("{side}-host={address}"),
        format!("{side}-host-port={port}"),
        format!("{side}-host-type=tls"),
        format!("{side}-host-ca-file={AUTHORITY}"),
        format!("{side}-host-cert-file={CERTIFICATE}"),
        format!("{side}-host-key-file={KEY}"),
    ]
}

fn configure(manager: &Manager, server_port: u16, options: &[String]) -> Result<(), ManagerError> {
    certificates::create(manager)?;
    let common = [
        "[global]".to_owned(),
        "compress-type=zst".to_owned(),
        "log-level-console=off".to_owned(),
        "log-level-file=off".to_owned(),
        "log-level-stderr=warn".to_owned(),
        "log-timestamp=n".to_owned(),
        // A primary that loses power in the middle of a segment must not keep the archive's lock.
        "tcp-keep-alive-idle=30".to_owned(),
        "tcp-keep-alive-interval=10".to_owned(),
        "tcp-keep-alive-count=3".to_owned(),
        format!("lock-path={RUN_FOLDER}/locks"),
        format!("spool-path={RUN_FOLDER}/spool"),
        format!("tls-server-address={}", manager.address),
        format!("tls-server-port={server_port}"),
        format!("tls-server-auth={COMMON_NAME}=*"),
        format!("tls-server-ca-file={AUTHORITY}"),
        format!("tls-server-cert-file={CERTIFICATE}"),
        format!("tls-server-key-file={KEY}"),
    ];
    update_private(CONFIG.as_ref(), &([&common, options].concat().join("\n") + "\n")).map(drop)
}
