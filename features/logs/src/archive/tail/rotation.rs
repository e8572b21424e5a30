//! Finds a file again among `output`, `output.1` (the last that was closed), `output.2` and so on.

use regrow_sys::file::if_exists;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

/// The file that is written to.
pub(super) const CURRENT: &str = "output";
const START_BYTES: usize = r#"{"ts":"2026-01-02T03:04:05.678"#.len();

/// Identifies a file under any name. The inode is not enough, because a new file often gets that of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileId {
    pub(super) inode: u64,
    /// Its first bytes, which have the time of its first line.
    start: String,
}

/// Where a reader is.
pub(super) struct Place {
    /// Its file; `None` if that was removed.
    pub(super) own: Option<(FileId, File)>,
    /// The file to read after it.
    pub(super) next: Option<(FileId, File)>,
}

impl FileId {
    /// `None` while the file has no line.
    pub(super) fn of(file: &File) -> io::Result<Option<FileId>> {
        let (mut start, inode) = ([0; START_BYTES], file.metadata()?.ino());
        let has_line = file.read_at(&mut start, 0)? == START_BYTES;
        Ok(has_line.then(|| FileId { inode, start: String::from_utf8_lossy(&start).into() }))
    }

    /// The time of the first line.
    pub(super) fn time(&self) -> Option<u64> {
        super::pieces::time(&format!("{}Z", self.start.rsplit('"').next()?))
    }
}

/// `own`: `None` for a reader that begins. Returns `None` if the files were rotated meanwhile.
pub(super) fn find(folder: &Path, own: Option<&FileId>) -> io::Result<Option<Place>> {
    let current = || fs::metadata(folder.join(CURRENT)).ok().map(|file| (file.ino(), file.created().ok()));
    let before = current();
    let mut files = newest_first(folder, own)?;
    if before != current() {
        return Ok(None);
    }
    let Some(own) = own else { return Ok(Some(Place { own: None, next: files.pop() })) };
    // In a data folder that was copied, the file has another inode.
    let at = files.iter().rposition(|(id, _)| id.start == own.start);
    let file = at.and_then(|at| files.drain(at..).next());
    // Files that are older than a removed one are left from a greater `keep`.
    while file.is_none() && files.len() > 1 && files.pop_if(|(id, _)| id.start < own.start).is_some() {}
    Ok(Some(Place { own: file, next: files.pop() }))
}

/// The files that have lines, as far as `last`. Rotation moves files in the same direction, so none is passed over.
fn newest_first(folder: &Path, last: Option<&FileId>) -> io::Result<Vec<(FileId, File)>> {
    let (mut files, mut number, mut missing) = (Vec::<(FileId, File)>::new(), 0, 0);
    // One name is missing during a rotation.
    while missing < 2 && files.last().is_none_or(|(id, _)| Some(id) != last) {
        let name = if number == 0 { CURRENT.to_owned() } else { format!("{CURRENT}.{number}") };
        (number, missing) = (number + 1, missing + 1);
        let Some(file) = if_exists(File::open(folder.join(name)))? else { continue };
        missing = 0;
        files.extend(FileId::of(&file)?.map(|id| (id, file)));
    }
    Ok(files)
}
