//! The folder `data-backups` in a node's data folder.

use crate::error::{OrderError, cannot};
use regrow_agent::Agent;
use regrow_sys::random::random;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

#[derive(Clone)]
pub(crate) struct BackupFolder(PathBuf);

/// The temporary files of one order. It is removed when this is dropped.
pub(crate) struct Scratch(PathBuf);

impl BackupFolder {
    pub(crate) fn of(agent: &Agent) -> BackupFolder {
        BackupFolder::in_data(&agent.data)
    }

    pub(crate) fn in_data(data: &Path) -> BackupFolder {
        let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
        BackupFolder(data.join("data-backups"))
    }

    /// Plain restic can read it.
    pub(crate) fn repository(&self, name: &str) -> PathBuf {
        self.0.join("repositories").join(name)
    }

    pub(crate) fn cache(&self) -> PathBuf {
        self.0.join("cache")
    }

    /// The place of the restic that Regrow installs.
    pub(crate) fn programs(&self) -> PathBuf {
        self.0.join("programs")
    }

    /// A new, empty folder. Its path has no link.
    pub(crate) fn scratch(&self) -> Result<Scratch, OrderError> {
        let path = self.0.join(format!("scratch/{:016x}", random()));
        create_private(&path).and_then(|()| path.canonicalize()).map(Scratch).map_err(cannot("create", &path))
    }

    /// Moves the scratch folders of a killed agent out of the way. Returns the folder that has them, which can be large.
    pub(crate) fn abandon_scratch(&self) -> PathBuf {
        let abandoned = self.0.join("abandoned");
        for entry in fs::read_dir(self.0.join("scratch")).into_iter().flatten().flatten() {
            let moved =
                create_private(&abandoned).and_then(|()| fs::rename(entry.path(), abandoned.join(entry.file_name())));
            if let Err(error) = moved {
                tracing::warn!("cannot move {}: {error}", entry.path().display());
            }
        }
        abandoned
    }
}

impl Scratch {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    /// The mounts of the data below it exist only for the helper, so this cannot reach the data.
    fn drop(&mut self) {
        let path = std::mem::take(&mut self.0);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = fs::remove_dir_all(&path) {
                tracing::warn!("cannot remove {}: {error}", path.display());
            }
        });
    }
}

/// Creates a folder, and the missing ones above it, for the agent's user alone.
pub(crate) fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}
