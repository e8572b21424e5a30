//! The data folder of a member.
//!
//! ```text
//! GENERATION/            the data of PostgreSQL
//! incoming/GENERATION/   the files of an operation. Its `data/` becomes the folder above when the store names it
//! history.json           the history when this member last had the current generation
//! ```

use crate::decide::history::{GenerationId, History};
use crate::manager::error::{ManagerError, cannot};
use regrow_sys::file::{self, if_exists};
use std::fs;
use std::path::{Path, PathBuf};

/// An operation gives up while the disk still has so much room, or a twentieth of its size if that is less.
const ROOM_BYTES_MIN: u64 = 1 << 30;

#[derive(Clone, Copy)]
pub(super) struct MemberFolder<'a>(pub(super) &'a Path);

impl MemberFolder<'_> {
    pub(super) fn generation(self, id: GenerationId) -> PathBuf {
        self.0.join(id.to_string())
    }

    pub(super) fn has(self, id: GenerationId) -> bool {
        self.generation(id).join("global/pg_control").exists()
    }

    pub(super) fn workspace(self, id: GenerationId) -> PathBuf {
        self.0.join("incoming").join(id.to_string())
    }

    pub(super) fn workspaces(self) -> Vec<PathBuf> {
        fs::read_dir(self.0.join("incoming")).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
    }

    /// Moves the result of an operation into its place, if it ran on this node.
    pub(super) fn adopt(self, id: GenerationId) -> Result<(), ManagerError> {
        let prepared = self.workspace(id).join("data");
        if !prepared.exists() {
            return Ok(());
        }
        let place = self.generation(id);
        fs::rename(&prepared, &place).and_then(|()| file::sync_folder_of(&place)).map_err(cannot("create", &place))
    }

    pub(super) fn remembered_history(self) -> Option<History> {
        serde_json::from_slice(&fs::read(self.history_file()).ok()?).ok()
    }

    pub(super) fn remember(self, history: &History) -> Result<(), ManagerError> {
        let is_newer = self.remembered_history().is_none_or(|known| known.serial < history.serial);
        if !is_newer || !self.has(history.current.id) {
            return Ok(());
        }
        write_private(&self.history_file(), &serde_json::json!(history).to_string())
    }

    fn history_file(self) -> PathBuf {
        self.0.join("history.json")
    }
}

pub(super) fn write_private(path: &Path, text: &str) -> Result<(), ManagerError> {
    file::replace(path, text.as_bytes(), file::PRIVATE).map_err(cannot("write", path))
}

/// Returns whether the file had another text.
pub(super) fn update_private(path: &Path, text: &str) -> Result<bool, ManagerError> {
    let has_changed = fs::read(path).ok().is_none_or(|old| old != text.as_bytes());
    if has_changed {
        write_private(path, text)?;
    }
    Ok(has_changed)
}

pub(super) async fn remove_folder(path: &Path) -> Result<(), ManagerError> {
    if_exists(tokio::fs::remove_dir_all(path).await).map(drop).map_err(cannot("delete", path))
}

/// Ends when the disk of a folder is nearly full. The database that serves is on the same disk.
pub(super) async fn until_full(folder: &Path) -> ManagerError {
    loop {
        match regrow_node::doctor::read_disk(folder) {
            Ok(disk) if disk.bytes.free < ROOM_BYTES_MIN.min(disk.bytes.total / 20) => return ManagerError::DiskFull,
            Ok(_) => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
            Err(error) => return cannot("measure", folder)(error),
        }
    }
}
