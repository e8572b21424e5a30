//! The folders in which this node has checked out releases, so that it finds them when their deploys are gone.
//!
//! The list is a folder with a file for each path. All methods block.

use regrow_model::Digest;
use regrow_sys::file::{self, if_exists};
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(crate) struct FolderList(pub(crate) PathBuf);

impl FolderList {
    pub(crate) fn add(&self, folder: &str) -> io::Result<()> {
        if self.entry(folder).exists() {
            return Ok(());
        }
        fs::create_dir_all(&self.0)?;
        file::replace(&self.entry(folder), folder.as_bytes(), file::PRIVATE)
    }

    pub(crate) fn remove(&self, folder: &str) -> io::Result<()> {
        if_exists(fs::remove_file(self.entry(folder))).map(drop)
    }

    pub(crate) fn all(&self) -> Vec<String> {
        let read = |entry: PathBuf| fs::read_to_string(&entry).ok().filter(|folder| self.entry(folder) == entry);
        entries(&self.0).filter_map(read).collect()
    }

    fn entry(&self, folder: &str) -> PathBuf {
        self.0.join(Digest::of([folder.as_bytes()]).to_string())
    }
}

/// The paths in a folder; none if it cannot be read.
pub(crate) fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
