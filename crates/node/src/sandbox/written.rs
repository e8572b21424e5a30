//! Reads the files that a sandbox has written. A link that its user swaps in meanwhile never leads root to a file of the node.

use crate::walk::{self, FolderEntry};
use regrow_sys::file::if_exists;
use rustix::fs::{FileType, Mode, OFlags, openat, readlinkat};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// An entry of a folder.
#[derive(Debug)]
pub enum WrittenFile {
    /// It comes before its own entries.
    Folder,
    /// A regular file, open for reading.
    Regular(File),
    /// A symbolic link, with its target.
    Link(PathBuf),
}

/// Calls `visit` with the path from `top` of all entries but sockets, pipes and an overlay's marks of removed files. Blocks.
pub fn read_written(top: &Path, visit: impl FnMut(&Path, WrittenFile) -> io::Result<()>) -> io::Result<()> {
    read_written_except(top, |_| false, visit)
}

/// The same without some paths, and without all that is below those.
pub fn read_written_except(
    top: &Path,
    is_skipped: impl Fn(&Path) -> bool,
    mut visit: impl FnMut(&Path, WrittenFile) -> io::Result<()>,
) -> io::Result<()> {
    let visit_entry = |entry: &FolderEntry<'_>| {
        // A running program can remove it meanwhile.
        if let Some(file) = if_exists(open(entry))?.flatten() {
            visit(&entry.path(), file)?;
        }
        Ok(ControlFlow::Continue(()))
    };
    walk::below_except(top, |entry| is_skipped(&entry.path()), visit_entry).map(drop)
}

fn open(entry: &FolderEntry<'_>) -> io::Result<Option<WrittenFile>> {
    Ok(match entry.file_type() {
        FileType::Directory => Some(WrittenFile::Folder),
        FileType::Symlink => {
            let target = readlinkat(entry.parent, entry.name, [])?;
            Some(WrittenFile::Link(OsStr::from_bytes(target.as_bytes()).into()))
        }
        FileType::RegularFile => {
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let file = File::from(openat(entry.parent, entry.name, flags, Mode::empty())?);
            file.metadata()?.is_file().then_some(WrittenFile::Regular(file))
        }
        _ => None,
    })
}
