//! Counts the files of some data, and finds its SQLite databases. The paths must be in a `DataTree`, which follows no link.

use crate::client::staging::with_journals;
use crate::order::FileTime;
use regrow_sys::file::if_exists;
use rustix::fs::{Mode, OFlags};
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Source: sqlite.org/fileformat.html, 1.2 and 1.3.
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
const SQLITE_PAGE_BYTES_MIN: u64 = 512;

#[derive(Default)]
pub(super) struct Inventory {
    /// Without the journals of its databases, which come and go.
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) databases: Vec<(PathBuf, Metadata)>,
}

pub(super) fn inventory(top: &Path) -> io::Result<Inventory> {
    let mut inventory = Inventory::default();
    for_each_entry(top, |path, metadata| {
        if metadata.is_dir() || is_journal(&path) {
            return;
        }
        inventory.files += 1;
        inventory.bytes += metadata.len();
        if is_database(&path, &metadata) {
            inventory.databases.push((path, metadata));
        }
    })?;
    Ok(inventory)
}

/// Whether a file or a folder has changed at this time or later.
///
/// The `copied` databases do not count. Neither do their journals, nor their folders, in which those come and go.
pub(super) fn has_changed(top: &Path, since: FileTime, copied: &[String]) -> io::Result<bool> {
    let mut ignored = BTreeSet::from_iter(copied.iter().flat_map(|path| with_journals(path)).map(PathBuf::from));
    ignored.extend(copied.iter().filter_map(|path| Some(Path::new(path).parent()?.to_owned())));
    let mut has_changed = false;
    for_each_entry(top, |path, metadata| {
        has_changed |= (metadata.ctime(), metadata.ctime_nsec()) >= since && !ignored.contains(&path);
    })?;
    Ok(has_changed)
}

/// Whether the archive of a PostgreSQL in this folder has added or deleted a backup at this time or later.
///
/// restic reads the log first and the list of backups last, so its copy would list a backup without all of its files.
pub(super) fn has_changed_archive(top: &Path, since: FileTime) -> bool {
    let has_changed = |generation: fs::DirEntry| {
        let list = generation.path().join("backup.info").symlink_metadata();
        list.is_ok_and(|list| (list.ctime(), list.ctime_nsec()) >= since)
    };
    // Other data can have anything under that name.
    fs::read_dir(top.join("repository/backup")).is_ok_and(|generations| generations.flatten().any(has_changed))
}

/// Whether a regular file was written at this time or later.
pub(super) fn has_written_file(top: &Path, since: FileTime) -> io::Result<bool> {
    let mut found = false;
    for_each_entry(top, |_, metadata| {
        found |= metadata.is_file() && (metadata.ctime(), metadata.ctime_nsec()) >= since
    })?;
    Ok(found)
}

/// Whether a file has changed at this time or later, and claims an earlier modification, as after `mv` or `cp -p`.
pub(super) fn has_backdated_files(top: &Path, since: FileTime) -> io::Result<bool> {
    let mut found = false;
    for_each_entry(top, |_, metadata| {
        let has_changed = (metadata.ctime(), metadata.ctime_nsec()) >= since;
        found |= metadata.is_file() && has_changed && (metadata.mtime(), metadata.mtime_nsec()) < since;
    })?;
    Ok(found)
}

/// The present time by the clock of the files, which lags behind the exact one.
pub(crate) fn file_time_now() -> FileTime {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::RealtimeCoarse);
    (now.tv_sec, now.tv_nsec)
}

/// Visits the files and the folders. Those that are removed meanwhile are left out.
pub(super) fn for_each_entry(top: &Path, mut visit: impl FnMut(PathBuf, Metadata)) -> io::Result<()> {
    let metadata = top.symlink_metadata()?;
    let mut folders = Vec::from_iter(metadata.is_dir().then(|| top.to_owned()));
    visit(top.to_owned(), metadata);
    while let Some(folder) = folders.pop() {
        for entry in if_exists(fs::read_dir(&folder))?.into_iter().flatten() {
            let Some(entry) = if_exists(entry)? else { break };
            let Some(metadata) = if_exists(entry.metadata())? else { continue };
            folders.extend(metadata.is_dir().then(|| entry.path()));
            if metadata.is_dir() || metadata.is_file() {
                visit(entry.path(), metadata);
            }
        }
    }
    Ok(())
}

fn is_journal(path: &Path) -> bool {
    let has_database = |suffix| path.to_str().and_then(|path| path.strip_suffix(suffix)).is_some_and(has_header);
    regrow_model::data::JOURNAL_SUFFIXES.into_iter().any(has_database)
}

/// The size comes first, so that few other files are opened.
fn is_database(path: &Path, metadata: &Metadata) -> bool {
    metadata.len() > 0 && metadata.len().is_multiple_of(SQLITE_PAGE_BYTES_MIN) && path.to_str().is_some_and(has_header)
}

fn has_header(path: &str) -> bool {
    // It may have become a pipe meanwhile.
    let Ok(file) = rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()) else {
        return false;
    };
    let mut header = [0; SQLITE_HEADER.len()];
    File::from(file).read_exact(&mut header).is_ok() && header == *SQLITE_HEADER
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_list_of_backups_changes_an_archive() -> io::Result<()> {
        let archive = tempfile::tempdir()?;
        assert!(!has_changed_archive(archive.path(), (0, 0)));
        let generation = archive.path().join("repository/backup/generation-1");
        fs::create_dir_all(&generation)?;
        fs::write(generation.join("backup.info"), "")?;
        let list = generation.join("backup.info").metadata()?;
        fs::create_dir(generation.join("unfinished"))?;
        assert!(has_changed_archive(archive.path(), (list.ctime(), list.ctime_nsec())));
        assert!(!has_changed_archive(archive.path(), (list.ctime(), list.ctime_nsec() + 1)));
        Ok(())
    }
}
