//! The orders that the leader gives to a node, and their results. They have secrets, so they have no `Debug`.

use crate::error::OrderError;
use regrow_backup_planner::method::{NeededImage, Preparation};
use regrow_model::backup::BackupContent;
use regrow_model::data::{DataLocation, ExpectedData, Marker};
use regrow_model::{InstanceId, Revision};
use regrow_scheduler::data_slot::DataSource;
use regrow_scheduler::group::one_off::OneOff;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The routes between agents: for orders, and for restic.
pub(crate) const ORDERS: &str = "/api/backup-orders";
pub(crate) const REPOSITORIES: &str = "/api/backup-repositories";

/// The real path of each location.
pub(crate) type DataPaths = BTreeMap<String, PathBuf>;

/// The folders, files and volumes of a backup, by location.
pub(crate) type Contents = BTreeMap<String, BackupContent>;

/// Seconds and nanoseconds, as a node's kernel writes them on files.
pub(crate) type FileTime = (i64, i64);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Order {
    /// Work on a repository.
    Restic(RepositoryAccess, Operation),
    /// Makes a snapshot of the store, from this revision on, with the keys and the releases.
    TakeCluster { access: RepositoryAccess, parent: Option<String>, revision: Revision },
    /// Fails unless the node has the current data of this slot.
    CheckData { instance: InstanceId, expected: Vec<(DataLocation, ExpectedData)> },
    /// Gets images onto the node.
    Pull(Vec<NeededImage>),
    /// Renames each location by appending `suffix`, moves the files of [`Operation::Fetch`] to its place, and marks them.
    Replace { contents: Contents, suffix: String, markers: BTreeMap<String, Marker> },
    /// Removes the remains of [`Operation::Fetch`].
    Discard { contents: Contents },
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Operation {
    /// Creates the repository unless it must exist, and lets a worker's password open it.
    Prepare { must_exist: bool, worker_password: Option<String> },
    /// `parent`: the snapshot whose unchanged files are not read again.
    Take {
        sources: Vec<DataSource>,
        parent: Option<String>,
        mode: CopyMode,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
    },
    /// Restores a snapshot into a scratch folder, and checks its databases. One of the containers loads each dump.
    Verify {
        backup: String,
        contents: Contents,
        containers: Vec<OneOff>,
        /// See [`regrow_backup_planner::method::opener`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        opener: Option<Box<OneOff>>,
    },
    /// Copies a snapshot of another repository into this one.
    Copy { from: RepositoryAccess, snapshot: String },
    /// Removes the locks of this node's restics that have ended. Another node would wait 30 min for them.
    Unlock,
    /// Deletes snapshots, and the data that only they have.
    Prune { expired: Vec<String> },
    /// Unpacks each location beside the present one. `suffix`: that of the [`Order::Replace`] that follows.
    Fetch { backup: String, contents: Contents, suffix: String, containers: Vec<OneOff>, mode: FetchMode },
}

/// How a snapshot is made.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CopyMode {
    /// It is consistent although the instances run: after the preparation, and with SQLite's own copies.
    Live(Preparation),
    /// It has the files as they are, in one of the two passes around a stop. The second pass has the start of the first.
    Plain { first_pass: Option<FileTime> },
    /// It has the files as they are, and nothing changes them any more.
    Immutable,
}

/// What a fetch does with the files of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FetchMode {
    /// It removes them.
    Fresh,
    /// It updates those whose size or time differs, and reads those that have changed since the start of the first pass.
    UpdateByTime { first_pass: FileTime },
    /// It reads all, and updates those whose content differs.
    UpdateByContent,
}

/// A repository with its credentials.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RepositoryAccess {
    pub(crate) server: RepositoryServer,
    pub(crate) name: String,
    pub(crate) password: String,
    /// The values of `backups.environment`.
    pub(crate) environment: BTreeMap<String, String>,
}

/// The place of a repository, as seen from the node that gets the order.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RepositoryServer {
    OwnAgent,
    /// The URL of another node's agent.
    Agent(String),
    /// A value of `backups.to`.
    Offsite(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    Done,
    Taken(TakenSnapshot),
    /// The id of the copy.
    Copied(String),
    /// All content matches its hashes, but there was no room to restore it.
    OnlyRead,
    /// The files were restored, but a database in them is unusable. It says why, and what to do.
    CorruptDatabase(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TakenSnapshot {
    pub(crate) id: String,
    pub(crate) contents: Contents,
    pub(crate) began: FileTime,
    pub(crate) changed_meanwhile: bool,
    /// A file has changed since the first pass, and its time of modification does not show that.
    pub(crate) has_backdated_files: bool,
    /// restic's first snapshot, if it had wrong sizes. It is to be deleted.
    pub(crate) replaces: Option<String>,
    /// Why it must not become a backup.
    pub(crate) flaw: Option<OrderError>,
}

impl Order {
    /// The locations whose paths the node has to look up.
    pub(crate) fn locations(&self) -> Vec<&String> {
        match self {
            Order::Restic(_, Operation::Take { sources, .. }) => {
                sources.iter().map(|source| &source.location).collect()
            }
            Order::Restic(_, Operation::Fetch { contents, .. })
            | Order::Replace { contents, .. }
            | Order::Discard { contents } => contents.keys().collect(),
            Order::Restic(
                _,
                Operation::Prepare { .. }
                | Operation::Verify { .. }
                | Operation::Copy { .. }
                | Operation::Unlock
                | Operation::Prune { .. },
            )
            | Order::TakeCluster { .. }
            | Order::CheckData { .. }
            | Order::Pull(_) => Vec::new(),
        }
    }
}
