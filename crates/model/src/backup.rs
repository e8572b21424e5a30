//! The records of data backups and restores. Design: `docs/design/0078-backups.md`.

use crate::data::Marker;
use crate::secret::SealedValue;
use crate::{CauseId, InstanceId, Name, Revision, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The digits of a snapshot's id that restic shows.
const SHORT_ID_LENGTH: usize = 8;

/// The password of all repositories: `/regrow/backups/key`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecoveryKey {
    /// It is sealed under a data key, so a rotation of the master key does not change it.
    pub value: SealedValue,
    /// An administrator has asked for it.
    #[serde(default)]
    pub was_shown: bool,
}

/// The backups of one slot: `/regrow/observed/data-backup/<id>`. It outlives the slot and its app. No worker reads or writes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupCatalog {
    /// The repositories that have its backups.
    pub repositories: Vec<Repository>,
    /// The steps whose last attempt has failed.
    pub failures: BTreeMap<BackupStep, StepFailure>,
    /// The steps that a user waits for, each with the revision of the request.
    pub requested: BTreeMap<BackupStep, Revision>,
    /// When expired backups were last deleted.
    pub pruned_at: Time,
}

/// The backups of the store, the keys and the releases: `/regrow/observed/cluster-backup`. They exist only off-site.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterBackups {
    /// Its repositories belong to no app.
    pub catalog: BackupCatalog,
    /// The newest backup has the store at this revision, or at a later one.
    pub revision: Revision,
    /// 0 for the first cluster at a target. Each `cluster restore` takes the next number, and only the highest one writes there.
    #[serde(skip_serializing_if = "is_first")]
    pub generation: u32,
}

fn is_first(generation: &u32) -> bool {
    *generation == 0
}

/// A restic repository with backups of one slot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Repository {
    /// Where it is.
    #[serde(flatten)]
    pub address: RepositoryAddress,
    /// The app that the slot belonged to. Another app can have a slot of the same name later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<Name>,
    /// Nothing is written to it any more: a new backup would share the damaged data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_damaged: bool,
    /// The oldest first.
    pub backups: Vec<DataBackup>,
    /// The ids of the snapshots that are still to be deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expired: Vec<String>,
}

/// The place and the name of a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RepositoryAddress {
    /// The node or the target that has it.
    pub place: BackupPlace,
    /// Its folder there: `shop-db-0`, or `shop-db-0.2` for the slot's second repository at this place.
    pub name: String,
}

/// Where backups are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BackupPlace {
    /// In the data folder of a control node.
    Node(Name),
    /// At this value of `backups.to`.
    Offsite(String),
}

/// One snapshot of restic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DataBackup {
    /// restic's id: 64 hexadecimal digits.
    pub id: String,
    /// When it began, by the leader's clock.
    pub at: Time,
    /// The node that had the data.
    pub node: Name,
    /// By location.
    pub contents: BTreeMap<String, BackupContent>,
    /// Files were written meanwhile, so they may not fit together.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed_meanwhile: bool,
    /// An earlier release has copied the files of this running server, so it may not start from them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_database: Option<DatabaseEngine>,
    /// A user has asked for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_manual: bool,
    /// The locations that may have lost data before the next backup.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub precedes_loss: BTreeSet<String>,
    /// The result of its last test restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
}

/// A backup with its place.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListedBackup {
    /// The slot that it was made for.
    pub instance: InstanceId,
    /// Its repository.
    pub repository: RepositoryAddress,
    /// The backup.
    #[serde(flatten)]
    pub backup: DataBackup,
}

/// One folder, file or volume in a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupContent {
    /// Its path in the snapshot: `files/…` for an app's own folder, `volumes/NAME`, or `node/…` for any other path.
    pub path: String,
    /// The number of its regular files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// See [`crate::data::Dataset::user`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<u32>,
    /// The database servers whose folders are empty in the snapshot, because it has their dumps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dumps: Vec<DatabaseFolder>,
    /// The running servers whose folders are empty in the snapshot, because `backup.command` has dumped them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<DatabaseFolder>,
}

/// The data directory of a database server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseFolder {
    /// The server.
    pub engine: DatabaseEngine,
    /// Relative to its location. Empty: it is the location itself.
    pub folder: String,
}

/// A database server that would not start from a copy of the files that it is using.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DatabaseEngine {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    Mysql,
    /// MongoDB.
    Mongodb,
    /// Elasticsearch or OpenSearch.
    Elasticsearch,
}

/// The instances that must not run during one backup: `/regrow/desired/backup-stop/<id>`. The leader deletes it afterwards.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BackupStop {
    /// All slots that use the data.
    pub instances: BTreeSet<InstanceId>,
}

/// A test restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Verification {
    /// When it began.
    pub at: Time,
    /// Its result.
    pub integrity: Integrity,
}

/// The state of a backup's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Integrity {
    /// All files were restored, and each database in them was opened by its program.
    Intact,
    /// All files were restored, but a database was corrupt already, or its dump cannot be loaded.
    CorruptDatabase,
    /// It cannot be restored completely.
    Damaged,
}

/// The regular work on the backups of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BackupStep {
    /// Making a backup.
    Take,
    /// Restoring the newest one as a test.
    Verify,
    /// Deleting the expired ones.
    Prune,
}

impl BackupStep {
    /// Whether its failure means that the newest backup is missing or unusable.
    pub fn protects_data(self) -> bool {
        matches!(self, BackupStep::Take | BackupStep::Verify)
    }
}

/// The failed attempts of a step since its last success.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepFailure {
    /// The time of the last one.
    pub at: Time,
    /// At least 1.
    pub count: u32,
    /// Why the last one failed, and what to do.
    pub reason: String,
}

/// The last restore or move of the data of an app, or of a group: `/regrow/desired/restore/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Restore {
    /// The app whose data it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<Name>,
    /// It is a move: its snapshots are made on this node, once before the instances stop and once afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moves_from: Option<Name>,
    /// The backups, and where they go.
    pub parts: Vec<RestorePart>,
    /// All slots that use this data, each with the node that it starts on afterwards.
    pub instances: BTreeMap<InstanceId, Name>,
    /// How far it is.
    pub phase: RestorePhase,
    /// It replaces a restore that was stuck with half of the data in place, so the instances must not start meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_stopped: bool,
    /// Why it has failed, or why its last attempt to replace the data has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// When it was requested.
    pub at: Time,
    /// The request.
    pub cause: CauseId,
}

/// The data of one slot in a restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RestorePart {
    /// The slot.
    pub instance: InstanceId,
    /// The node that gets the data.
    pub node: Name,
    /// The repository with the backup.
    pub repository: RepositoryAddress,
    /// See [`DataBackup::id`]. A move has none before its second snapshot, and no sizes in `contents`.
    pub backup: String,
    /// See [`DataBackup::at`].
    pub taken_at: Time,
    /// The locations that are replaced.
    pub contents: BTreeMap<String, BackupContent>,
    /// The new identity of each of them, and of the data inside them. Empty before [`RestorePhase::Replacing`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub markers: BTreeMap<String, Marker>,
}

/// The phases of a restore, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RestorePhase {
    /// The backups are unpacked beside the data, while the instances run.
    Fetching,
    /// The instances stop. A move then copies their last changes.
    Stopping,
    /// The data is set aside, and the backups take its place. From here on a restore is repeated until it succeeds.
    /// A move can still fail, because its old node has all the data.
    Replacing,
    /// The instances may start.
    Done,
    /// It has changed no data.
    Failed,
}

impl BackupCatalog {
    /// The backups that were made for one app, the oldest first.
    pub fn of_app(&self, app: Option<&Name>) -> Vec<(&Repository, &DataBackup)> {
        let repositories = self.repositories.iter().filter(|repository| repository.app.as_ref() == app);
        let mut all = Vec::new();
        for repository in repositories {
            all.extend(repository.backups.iter().map(|backup| (repository, backup)));
        }
        all.sort_by_key(|(_, backup)| backup.at);
        all
    }
}

impl RepositoryAddress {
    /// The control node that creates, verifies and prunes it. `data_node`: the node with the slot's data.
    pub fn maintainer<'a>(&'a self, data_node: &'a Name) -> &'a Name {
        match &self.place {
            BackupPlace::Node(node) => node,
            BackupPlace::Offsite(_) => data_node,
        }
    }
}

impl DataBackup {
    /// Whether a test restore has shown that it can be used.
    pub fn is_verified(&self) -> bool {
        self.integrity() == Some(Integrity::Intact) && self.copied_database.is_none()
    }

    /// The size of its files.
    pub fn bytes(&self) -> u64 {
        self.contents.values().fold(0, |sum, content| sum.saturating_add(content.bytes))
    }

    /// Whether a database server must load a part of it.
    pub fn has_dumps(&self) -> bool {
        self.contents.values().any(|content| !content.dumps.is_empty())
    }

    /// `None`: it was never restored as a test.
    pub fn integrity(&self) -> Option<Integrity> {
        self.verification.map(|verification| verification.integrity)
    }
}

impl Restore {
    /// For people: `restore` or `move`.
    pub fn noun(&self) -> &'static str {
        if self.moves_from.is_some() { "move" } else { "restore" }
    }

    /// Whether it has not ended.
    pub fn is_active(&self) -> bool {
        !matches!(self.phase, RestorePhase::Done | RestorePhase::Failed)
    }

    /// Whether its instances must not start.
    pub fn holds_instances(&self) -> bool {
        match self.phase {
            RestorePhase::Fetching => self.keeps_stopped,
            RestorePhase::Stopping | RestorePhase::Replacing => true,
            RestorePhase::Done | RestorePhase::Failed => false,
        }
    }

    /// The end of the names of the replaced folders and files: `.replaced-2026-12-23T07-00-00Z`.
    pub fn replaced_suffix(&self) -> String {
        format!(".replaced-{}", self.at.utc().replace(':', "-"))
    }
}

/// For people: `n2`, or `s3://bucket/prod`.
impl fmt::Display for BackupPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupPlace::Node(node) => node.fmt(f),
            BackupPlace::Offsite(target) => target.fmt(f),
        }
    }
}

/// For people.
impl fmt::Display for DatabaseEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DatabaseEngine::Postgres => "PostgreSQL",
            DatabaseEngine::Mysql => "MySQL",
            DatabaseEngine::Mongodb => "MongoDB",
            DatabaseEngine::Elasticsearch => "Elasticsearch",
        })
    }
}

/// The start of a snapshot's id, as restic shows it.
pub fn short_id(id: &str) -> &str {
    id.get(..SHORT_ID_LENGTH).unwrap_or(id)
}
