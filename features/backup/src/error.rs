//! The failures of an order. They go from the helper to its agent, and on to the leader, as JSON.

use regrow_api::AgentError;
use regrow_model::backup::{DatabaseEngine, RepositoryAddress};
use regrow_model::{InstanceId, Name};
use regrow_sys::error::reason;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

/// Why an order has failed. No backup that existed before is lost by it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderError {
    #[error("the repository is gone; mount its disk if that is missing. New backups go to a new repository")]
    RepositoryMissing,
    #[error(
        "the backup is damaged, so check the disk or the service that has it; new backups go to a new repository: {0}"
    )]
    Damaged(String),
    #[error(
        "the copy of the backup on {0} is damaged, so check that node's disk; run the restore again for a new copy"
    )]
    RelayDamaged(Name),
    /// The repository that a copy reads from has this failure.
    #[error("{0}")]
    InSource(Box<OrderError>),
    #[error(
        "the repository has another key, so it belongs to another cluster; give this one its own path in `backups.to`"
    )]
    WrongKey,
    #[error("the repository is locked by another restic; a lock that is no longer renewed is removed after 30 min")]
    Locked,
    #[error("there is no room {0}; make room, keep fewer backups, or set `backups.to`")]
    Full(String),
    #[error("the repository is unreachable or refuses access; check it, and the settings in `backups`: {0}")]
    Unreachable(String),
    #[error(
        "ssh cannot log in at the target; try it as root on the node, where it must need neither a password nor a confirmation"
    )]
    NoSftpSession,
    #[error("the folder {0} does not exist; mount its disk, and create it")]
    TargetMissing(String),
    #[error("{0} is missing; mount its disk, or restore it")]
    DataMissing(String),
    #[error("its {location} {mismatch}")]
    WrongData { location: String, mismatch: String },
    #[error("{0} is the top of a disk, and cannot be set aside; restore with `--to FOLDER`, and copy the files")]
    MountPoint(String),
    #[error("the unpacked backup beside {0} is gone; run `regrow backup restore` again")]
    NotFetched(String),
    #[error("its `backup.command` has failed: {0}")]
    Command(String),
    #[error("the dump of {engine} has failed; fix that, or set `backup: stop`: {why}")]
    Dump { engine: DatabaseEngine, why: String },
    #[error(
        "{engine} runs in {folder}, and would not start from a copy of its files; set `backup: stop`, or `backup: {{command: …}}` with a dump"
    )]
    RunningDatabase { engine: DatabaseEngine, folder: String },
    #[error(
        "the files of a running {0} are left out, so its `backup.command` must write a dump outside of that folder"
    )]
    NoOwnDump(DatabaseEngine),
    #[error("SQLite cannot copy {0}, which changed while its bytes were read; repair it, or set `backup: stop`")]
    ChangingSqlite(String),
    #[error("the archive has added or deleted a backup while its files were read")]
    ChangingArchive,
    #[error("its database has no instance on that node")]
    NoManager,
    #[error("{0}")]
    Manager(String),
    #[error("it cannot stop now, and {engine} would not start from a copy of its running files: {why}")]
    NotStopped { engine: DatabaseEngine, why: Box<OrderError> },
    #[error(
        "`regrow cluster restore` has made another cluster from these backups, and only that one writes there now; turn this cluster off, or give it its own `backups.to`"
    )]
    Superseded,
    #[error("{engine} cannot load its dump: {why}")]
    Load { engine: DatabaseEngine, why: String },
    #[error(
        "no container mounts {location} any more, so none can load its dump of {engine}; restore with `--to FOLDER`"
    )]
    NoServer { engine: DatabaseEngine, location: String },
    #[error("the data of {0} has changed since the plan was made")]
    DataChanged(InstanceId),
    #[error("its instances were stopped for {0}, which is the limit; they start again")]
    StoppedTooLong(String),
    #[error(
        "files have changed although their instances were stopped; end the shell, the job or the program that writes them"
    )]
    StillWritten,
    #[error("the agent does not run as root, which backups need; or set `backup: false`")]
    NotRoot,
    #[error("there is no restic; install version 0.18 or later on the node, or let it reach conda-forge: {0}")]
    NoRestic(String),
    #[error("restic has failed: {0}")]
    Restic(String),
    #[error("cannot {action}: {why}")]
    System { action: String, why: String },
    #[error("the node {node} has not carried out the order: {why}")]
    Node { node: Name, why: String },
    #[error("{0}")]
    Agent(String),
}

/// The failure of an order, with the repository that it concerns.
#[derive(Debug, thiserror::Error)]
#[error("{error} (repository {} on {})", repository.name, repository.place)]
pub(crate) struct RepositoryError {
    pub(crate) repository: RepositoryAddress,
    pub(crate) error: OrderError,
}

impl RepositoryError {
    /// Whether the repository must get no further snapshots.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self.error, OrderError::Damaged(_) | OrderError::RepositoryMissing)
    }
}

impl From<AgentError> for OrderError {
    fn from(error: AgentError) -> OrderError {
        OrderError::Agent(error.to_string())
    }
}

/// For `map_err`: `cannot VERB PATH: REASON`.
pub(crate) fn cannot(verb: &str, path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> OrderError {
    move |error| OrderError::System { action: format!("{verb} {}", path.as_ref().display()), why: reason(&error) }
}

/// For `map_err`.
pub(crate) fn in_repository(repository: &RepositoryAddress) -> impl Fn(OrderError) -> RepositoryError {
    |error| RepositoryError { repository: repository.clone(), error }
}
