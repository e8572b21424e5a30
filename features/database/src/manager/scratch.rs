//! Temporary files of one command.

use super::error::{ManagerError, cannot};
use std::fs;
use std::path::{Path, PathBuf};

/// A folder outside the data, so that it is in no backup. It is removed when this is dropped.
pub(super) struct Scratch(PathBuf);

impl Scratch {
    /// It replaces what a killed command with the same purpose has left. `purpose` must differ between commands that can run together.
    pub(super) fn new(purpose: &str) -> Result<Scratch, ManagerError> {
        let path = Path::new("/tmp").join(purpose);
        regrow_sys::file::if_exists(fs::remove_dir_all(&path)).map_err(cannot("delete", &path))?;
        fs::create_dir(&path).map_err(cannot("create", &path))?;
        Ok(Scratch(path))
    }

    /// For a command of which a user can run several.
    pub(super) fn unique(purpose: &str) -> Result<Scratch, ManagerError> {
        Scratch::new(&format!("{purpose}-{:x}", regrow_sys::random::random()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
