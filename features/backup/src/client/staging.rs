//! The folder beside a location into which a backup is unpacked, and the exchange of the two. All functions block.
//!
//! An app can write to the folder above its data. So all names are looked up below an open folder, and the staging folder
//! counts only if root owns it.

use crate::error::{OrderError, cannot};
use regrow_model::backup::BackupContent;
use regrow_model::data::JOURNAL_SUFFIXES;
use regrow_node::sandbox::{LinkPolicy, PinnedPath};
use regrow_sys::file::{if_exists, replace};
use rustix::fs::{AtFlags, CWD, RenameFlags, StatxAttributes, StatxFlags, renameat_with, statx};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

/// In the staging folder: the unpacked files, a file with the restore's suffix once they are complete, and an empty one
/// once the old data is out of the way.
const FILES: &str = "files";
const FETCHED: &str = "fetched";
const SET_ASIDE: &str = "set-aside";
/// Among the unpacked files: the dumps of database servers.
pub(crate) const UNPACKED_DUMPS: &str = ".regrow-dumps";

pub(crate) struct Staging {
    /// The folder that has the location.
    parent: PathBuf,
    /// The location's name there.
    name: String,
    /// Its name in the backup. It differs if an operator has linked the location to another disk.
    name_in_backup: String,
}

impl Staging {
    /// `location`: a path without links.
    pub(crate) fn beside(location: &Path, content: &BackupContent) -> Staging {
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Staging {
            parent: location.parent().unwrap_or(location).to_owned(),
            name: name(location),
            name_in_backup: name(content.path.as_ref()),
        }
    }

    pub(crate) fn parent(&self) -> &Path {
        &self.parent
    }

    /// The unpacked location.
    pub(crate) fn files(&self) -> PathBuf {
        self.path().join(FILES).join(&self.name_in_backup)
    }

    pub(crate) fn dumps(&self) -> PathBuf {
        self.path().join(FILES).join(UNPACKED_DUMPS)
    }

    /// The names to unpack. A file has SQLite's journals with it, if the backup could not copy it through SQLite.
    pub(crate) fn names_in_backup(&self) -> impl Iterator<Item = String> {
        with_journals(&self.name_in_backup)
    }

    /// Creates it, and returns the folder for the files. That path has no link, unless an app has put one there since.
    pub(crate) fn create(&self) -> Result<PathBuf, OrderError> {
        let location = self.parent.join(&self.name);
        let found = statx(CWD, &location, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty());
        if found.is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)) {
            return Err(OrderError::MountPoint(location.display().to_string()));
        }
        self.discard()?;
        let created = || {
            let parent = LinkPolicy::RootOwned.pin(&self.parent)?;
            DirBuilder::new().mode(0o700).create(parent.path().join(self.own_name()))?;
            DirBuilder::new().mode(0o700).create(self.open()?.path().join(FILES))
        };
        created().map_err(cannot("create", self.path()))?;
        Ok(self.path().join(FILES))
    }

    /// Returns the folder with the files that this restore has fetched, which then count as incomplete.
    pub(crate) fn reopen(&self, suffix: &str) -> Result<PathBuf, OrderError> {
        self.check_fetched(suffix)?;
        let reopened = || -> io::Result<()> {
            let own = self.open()?;
            fs::remove_file(own.path().join(FETCHED))?;
            // SQLite would apply a journal that is gone from the next snapshot to the newer database.
            for journal in self.names_in_backup().skip(1) {
                if_exists(fs::remove_file(own.path().join(FILES).join(journal)))?;
            }
            Ok(())
        };
        reopened().map_err(cannot("open", self.path()))?;
        Ok(self.path().join(FILES))
    }

    /// Writes the files to the disk, and then notes that they are complete.
    pub(crate) fn mark_fetched(&self, suffix: &str) -> Result<(), OrderError> {
        let marked = || {
            let own = self.open()?;
            own.path().join(FILES).join(&self.name_in_backup).symlink_metadata()?;
            rustix::fs::syncfs(File::open(own.path())?)?;
            replace(&own.path().join(FETCHED), suffix.as_bytes(), 0o600)
        };
        marked().map_err(cannot("complete", self.path()))
    }

    pub(crate) fn check_fetched(&self, suffix: &str) -> Result<(), OrderError> {
        match self.open().and_then(|own| fs::read(own.path().join(FETCHED))) {
            Ok(fetched) if fetched == suffix.as_bytes() => Ok(()),
            Ok(_) | Err(_) => Err(OrderError::NotFetched(self.parent.join(&self.name).display().to_string())),
        }
    }

    /// It can be repeated after a failure at any point, and never overwrites a file.
    pub(crate) fn replace(&self, suffix: &str) -> Result<(), OrderError> {
        self.exchange(suffix).map_err(cannot("replace", self.parent.join(&self.name)))
    }

    /// It never has the replaced data.
    pub(crate) fn discard(&self) -> Result<(), OrderError> {
        let removed = LinkPolicy::RootOwned.pin(&self.parent).and_then(|parent| {
            self.open()?;
            fs::remove_dir_all(parent.path().join(self.own_name()))
        });
        if_exists(removed).map(drop).map_err(cannot("remove", self.path()))
    }

    fn exchange(&self, suffix: &str) -> io::Result<()> {
        let parent = LinkPolicy::RootOwned.pin(&self.parent)?;
        let own = self.open()?;
        let live = Vec::from_iter(with_journals(&self.name).map(|name| parent.path().join(name)));
        if !own.path().join(SET_ASIDE).try_exists()? {
            // The database goes first, so that nothing can open it without its journal.
            for (old, kept) in live.iter().zip(with_journals(&format!("{}{suffix}", self.name))) {
                move_if_present(old, &parent.path().join(kept))?;
            }
            File::open(parent.path())?.sync_all()?;
            replace(&own.path().join(SET_ASIDE), &[], 0o600)?;
        }
        let restored = Vec::from_iter(self.names_in_backup().map(|name| own.path().join(FILES).join(name)));
        for (new, place) in restored.iter().zip(&live).rev() {
            move_if_present(new, place)?;
        }
        File::open(own.path().join(FILES))?.sync_all()?;
        File::open(parent.path())?.sync_all()
    }

    fn open(&self) -> io::Result<PinnedPath> {
        let own = LinkPolicy::RootOwned.pin(&self.path())?;
        let folder = own.path().metadata()?;
        if folder.uid() != rustix::process::geteuid().as_raw() || folder.mode() & 0o077 != 0 {
            return Err(io::Error::other("Regrow has not created it; remove it"));
        }
        Ok(own)
    }

    fn path(&self) -> PathBuf {
        self.parent.join(self.own_name())
    }

    fn own_name(&self) -> String {
        format!(".regrow-restore-{}", self.name)
    }
}

/// A name, and then those of SQLite's files beside it.
pub(crate) fn with_journals(name: &str) -> impl Iterator<Item = String> + use<> {
    let name = name.to_owned();
    [""].into_iter().chain(JOURNAL_SUFFIXES).map(move |suffix| format!("{name}{suffix}"))
}

fn move_if_present(from: &Path, to: &Path) -> io::Result<()> {
    if if_exists(from.symlink_metadata())?.is_none() {
        return Ok(());
    }
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // NFS does not know the flag.
        Err(rustix::io::Errno::INVAL) if if_exists(to.symlink_metadata())?.is_none() => fs::rename(from, to),
        result => Ok(result?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kill can come after each rename. Each prefix of them is done by hand, and then the whole exchange is repeated.
    #[test]
    fn an_interrupted_exchange_is_completed_and_keeps_the_old_files() -> io::Result<()> {
        let staged = |name: &str| format!(".regrow-restore-db/files/{name}");
        let steps = [
            ("db".to_owned(), "db.old".to_owned()),
            ("db-wal".to_owned(), "db.old-wal".to_owned()),
            ("marker".to_owned(), format!(".regrow-restore-db/{SET_ASIDE}")),
            (staged("db-wal"), "db-wal".to_owned()),
            (staged("db"), "db".to_owned()),
        ];
        for done in 0..=steps.len() {
            let folder = tempfile::tempdir()?;
            let top = folder.path().canonicalize()?;
            let content = BackupContent {
                path: "files/db".to_owned(),
                files: 1,
                bytes: 3,
                user: None,
                dumps: Vec::new(),
                left_out: Vec::new(),
            };
            let staging = Staging::beside(&top.join("db"), &content);
            let files = staging.create().expect("it is new");
            for (path, text) in [(&top, "old"), (&files, "new")] {
                fs::write(path.join("db"), text)?;
                fs::write(path.join("db-wal"), format!("{text} journal"))?;
            }
            fs::write(top.join("marker"), "")?;
            assert!(staging.check_fetched(".old").is_err());
            staging.mark_fetched(".old").expect("the files are there");
            assert!(staging.check_fetched(".other").is_err());
            steps[..done].iter().try_for_each(|(from, to)| fs::rename(top.join(from), top.join(to)))?;

            staging.check_fetched(".old").expect("it is marked");
            staging.replace(".old").expect("nothing is in the way");
            staging.discard().expect("it is ours");

            for (name, text) in
                [("db", "new"), ("db-wal", "new journal"), ("db.old", "old"), ("db.old-wal", "old journal")]
            {
                assert_eq!(fs::read(top.join(name))?, text.as_bytes(), "{name} after {done} steps");
            }
            assert!(!staging.path().exists());
        }
        Ok(())
    }
}
