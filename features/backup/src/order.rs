//! The orders that the leader gives to a node, and their results. They have secrets, so they have no `Debug`.

use regrow_control::features::data_backup::DataSource;
use regrow_model::backup::BackupContent;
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

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Order {
    /// Work on a repository.
    Restic(RepositoryAccess, Operation),
    /// Renames each location by appending `suffix`, and moves the files of [`Operation::Fetch`] to its place.
    Replace { contents: Contents, suffix: String },
    /// Removes the remains of [`Operation::Fetch`].
    Discard { contents: Contents },
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Operation {
    /// Creates the repository unless it must exist, and lets a worker's password open it.
    Prepare { must_exist: bool, worker_password: Option<String> },
    /// `parent`: the snapshot whose unchanged files are not read again.
    Take { sources: Vec<DataSource>, parent: Option<String> },
    /// Restores a snapshot into a scratch folder, and checks its databases.
    Verify { backup: String, bytes: u64 },
    /// Deletes snapshots, and the data that only they have.
    Prune { expired: Vec<String> },
    /// Unpacks each location beside the present one. `suffix`: that of the [`Order::Replace`] that follows.
    Fetch { backup: String, contents: Contents, suffix: String },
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
    Taken {
        id: String,
        contents: Contents,
        changed_meanwhile: bool,
    },
    /// The files were restored, but SQLite finds this one corrupt.
    CorruptDatabase(String),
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
            Order::Restic(_, Operation::Prepare { .. } | Operation::Verify { .. } | Operation::Prune { .. }) => {
                Vec::new()
            }
        }
    }
}
