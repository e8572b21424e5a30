//! The identity of data: folders, files and volumes that instances must find again.
//!
//! The store has a [`Dataset`] for each, and the data itself carries a [`Marker`]. A node compares the two before each start.

use crate::container::Mount;
use crate::{Digest, InstanceId, Name, Revision, Time, Workload};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;

/// A path that does not exist yet is taken for a file if it has one of these extensions.
const TEXT_EXTENSIONS: [&str; 5] = ["csv", "json", "txt", "yaml", "yml"];
/// The same for these. No database truncates its file to nothing.
const DATABASE_EXTENSIONS: [&str; 6] = ["db", "db3", "duckdb", "rdb", "sqlite", "sqlite3"];

/// SQLite keeps these files beside a database. Source: sqlite.org/tempfiles.html.
pub const JOURNAL_SUFFIXES: [&str; 3] = ["-journal", "-shm", "-wal"];

/// Containers often mount these without `:ro`, and keep nothing there.
const SYSTEM_PATHS: [&str; 5] = ["/dev", "/proc", "/sys", "/etc/localtime", "/etc/timezone"];

/// One folder, file or volume on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dataset {
    /// The node.
    pub node: Name,
    /// An absolute path, or the name of a Docker volume.
    pub location: String,
    /// Its id and generation.
    #[serde(flatten)]
    pub marker: Marker,
    /// When this generation began, by the node's clock.
    pub since: Time,
    /// The node has seen a file in it.
    pub has_files: bool,
    /// It had no files at first, so all of them are the instance's.
    pub began_empty: bool,
    /// A restore or a move has recorded it, and no instance has started on it since. Without files, it need not exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
    /// The file system that holds it.
    pub file_system: FileSystem,
    /// The id of the user that the instance last ran as on it. The user of an image counts as root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<u32>,
    /// The slot has left this location for one that had files already, so those may be a copy that is newer by now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
}

/// The identity that is written on the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Marker {
    /// Stays the same through starts, renames and moves.
    pub id: Digest,
    /// Grows with each start, so an earlier copy has a lower one. It is the store's revision: a counter could give the
    /// same number to two copies if the outcome of a start is lost.
    pub generation: Revision,
}

/// A mounted file system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystem {
    /// Its mount point. Empty if the agent cannot see it.
    pub mount: String,
    /// Of a file system in memory, the id of the node's boot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
}

/// How the next start of a slot treats its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataState {
    /// A release before 0.3.0 wrote the record. Every location may have had data.
    #[default]
    Unidentified,
    /// The record lists all data that the slot has had.
    Identified,
    /// An operator has chosen another node. The slot may start empty there, but not on an outdated copy.
    Moved,
    /// An operator has accepted the content of its locations as it is.
    Accepted,
    /// The slot has no data any more. Its node deletes the record; if another did, the node would restore it.
    Forgotten,
}

/// The forms of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataKind {
    /// A folder, or anything else that exists at a path.
    Folder,
    /// A single file.
    File,
    /// A Docker volume.
    Volume,
}

/// A place where a workload keeps data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLocation {
    /// An absolute path, or the name of a Docker volume.
    pub name: String,
    /// The form in which it is created.
    pub kind: DataKind,
}

/// The data that a node must find at a location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExpectedData {
    /// The slot has never had data there. It is created, or adopted as it is.
    New,
    /// See [`DataState::Unidentified`].
    Unidentified,
    /// This data, in this generation or a later one.
    Recorded(Dataset),
    /// See [`DataState::Moved`]. It continues this data of another node.
    Moved(Dataset),
    /// See [`DataState::Accepted`]. It replaces this data.
    Accepted(Dataset),
}

/// The data of one instance, for its node to check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataCheck {
    /// The slot.
    pub instance: InstanceId,
    /// Its node.
    pub node: Name,
    /// The revision of the view that this was planned from.
    pub revision: Revision,
    /// The process or container that uses the data.
    pub workload: Workload,
    /// Each location, with the data that belongs there.
    pub locations: Vec<(DataLocation, ExpectedData)>,
}

impl ExpectedData {
    /// The record that the data at the location continues.
    pub fn dataset(&self) -> Option<&Dataset> {
        match self {
            ExpectedData::New | ExpectedData::Unidentified => None,
            ExpectedData::Recorded(dataset) | ExpectedData::Moved(dataset) | ExpectedData::Accepted(dataset) => {
                Some(dataset)
            }
        }
    }
}

/// For people: `data folder /srv/db`.
impl fmt::Display for DataLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = match self.kind {
            DataKind::Folder => "data folder",
            DataKind::File => "data file",
            DataKind::Volume => "volume",
        };
        write!(f, "{noun} {}", self.name)
    }
}

impl Workload {
    /// The places where it keeps data.
    pub fn data_locations(&self) -> Vec<DataLocation> {
        match self {
            Workload::Process(process) => process.data.iter().map(|path| at_path(path, names_file(path))).collect(),
            Workload::Docker(container) => container.mounts.iter().filter_map(of_mount).collect(),
        }
    }
}

/// Whether a path of `data` means a file. A slash at its end makes it a folder.
pub fn names_file(path: &str) -> bool {
    names_database(path) || has_extension(path, &TEXT_EXTENSIONS)
}

/// Whether a path of `data` means the file of a database.
pub fn names_database(path: &str) -> bool {
    has_extension(path, &DATABASE_EXTENSIONS)
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| extensions.contains(&extension))
}

fn of_mount(mount: &Mount) -> Option<DataLocation> {
    let source = &mount.source;
    if !mount.is_data {
        return None;
    }
    if mount.is_volume() {
        return Some(DataLocation { name: source.clone(), kind: DataKind::Volume });
    }
    if source.ends_with(".sock") || SYSTEM_PATHS.iter().any(|system| Path::new(source).starts_with(system)) {
        return None;
    }
    Some(at_path(source, names_file(source) && names_file(&mount.target)))
}

/// `/srv/./db/` and `/srv/db` are the same location.
fn at_path(path: &str, is_file: bool) -> DataLocation {
    let path: std::path::PathBuf = Path::new(path).components().collect();
    let kind = if is_file { DataKind::File } else { DataKind::Folder };
    DataLocation { name: path.to_string_lossy().into_owned(), kind }
}
