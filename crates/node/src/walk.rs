//! Visits the files below a folder. It follows no link, also not one that a running program swaps in meanwhile.

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, open, openat, statat};
use rustix::io::Errno;
use std::ffi::{CStr, OsStr};
use std::io;
use std::ops::ControlFlow;
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Each level keeps a folder open.
const DEPTH_MAX: usize = 128;

/// A file, link or folder.
pub(crate) struct FolderEntry<'a> {
    pub(crate) parent: BorrowedFd<'a>,
    /// The path of `parent` from the top.
    pub(crate) folder: &'a Path,
    pub(crate) name: &'a CStr,
    pub(crate) stat: Stat,
}

impl FolderEntry<'_> {
    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }

    /// Its path from the top.
    pub(crate) fn path(&self) -> PathBuf {
        self.folder.join(OsStr::from_bytes(self.name.to_bytes()))
    }
}

/// Calls `visit` for everything below `top`, except in `lost+found`, until it breaks. A file has nothing below it.
pub(crate) fn below(
    top: &Path,
    visit: impl FnMut(&FolderEntry<'_>) -> io::Result<ControlFlow<()>>,
) -> io::Result<ControlFlow<()>> {
    below_except(top, |_| false, visit)
}

/// The same without some entries, and without all that is below those.
pub(crate) fn below_except(
    top: &Path,
    is_skipped: impl Fn(&FolderEntry<'_>) -> bool,
    mut visit: impl FnMut(&FolderEntry<'_>) -> io::Result<ControlFlow<()>>,
) -> io::Result<ControlFlow<()>> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut folders = match open(top, flags, Mode::empty()) {
        Err(Errno::NOTDIR) => Vec::new(),
        top => vec![Dir::new(top?)?],
    };
    let mut path = PathBuf::new();
    while let Some(folder) = folders.last_mut() {
        let Some(listed) = folder.read().transpose()? else {
            folders.pop();
            path.pop();
            continue;
        };
        let name = listed.file_name();
        if [c".", c"..", c"lost+found"].contains(&name) {
            continue;
        }
        let parent = folder.fd()?;
        let entry = match statat(parent, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => continue,
            stat => FolderEntry { parent, folder: &path, name, stat: stat? },
        };
        if is_skipped(&entry) {
            continue;
        }
        if visit(&entry)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        if entry.file_type() == FileType::Directory {
            match openat(parent, name, flags | OFlags::NOFOLLOW, Mode::empty()) {
                Err(Errno::NOENT) => {}
                Ok(_) if folders.len() == DEPTH_MAX => {}
                inner => {
                    folders.push(Dir::new(inner?)?);
                    path.push(OsStr::from_bytes(name.to_bytes()));
                }
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}
