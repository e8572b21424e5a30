//! Lets the second pass of a copy find all changes since the first. The paths must be in a `DataTree`.
//!
//! restic trusts the times of a file. But a write through `mmap` changes them only if its page was clean, and two writes within
//! one tick of the clock have the same time. So the first pass begins with clean pages, and the second one reads all files
//! again that have changed since then, also if the first pass has seen their present times.

use super::scan::for_each_entry;
use crate::order::FileTime;
use rustix::fs::{AtFlags, CWD, Mode, OFlags, Timespec, Timestamps, UTIME_OMIT, utimensat};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// Twice the longest tick of the kernel's clock.
pub(super) const TICK_MAX: Duration = Duration::from_millis(20);

/// Writes all changed pages of the file system to its disk, as is needed before the first snapshot.
pub(super) fn flush(top: &Path) -> io::Result<()> {
    let opened = rustix::fs::open(top, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?;
    Ok(rustix::fs::syncfs(opened)?)
}

/// Before the second snapshot: gives each recent file the `mtime` that it has, which changes only its `ctime`.
pub(super) fn mark_recent_sources(top: &Path, first_pass: FileTime) -> io::Result<()> {
    set_modified(top, |file| ((file.ctime(), file.ctime_nsec()) >= first_pass).then(|| modified(file)))
}

/// Before the second snapshot is unpacked over the first: gives each recent copy a wrong `mtime`, so restic compares its content.
pub(super) fn mark_recent_copies(top: &Path, first_pass: FileTime) -> io::Result<()> {
    set_modified(top, |file| (modified(file) >= first_pass).then_some(FileTime::default()))
}

fn modified(file: &Metadata) -> FileTime {
    (file.mtime(), file.mtime_nsec())
}

fn set_modified(top: &Path, new_time: impl Fn(&Metadata) -> Option<FileTime>) -> io::Result<()> {
    let mut result = Ok(());
    for_each_entry(top, |path, metadata| {
        let Some((tv_sec, tv_nsec)) = new_time(&metadata).filter(|_| metadata.is_file()) else { return };
        let last_access = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
        let times = Timestamps { last_access, last_modification: Timespec { tv_sec, tv_nsec } };
        result = result.and_then(|()| utimensat(CWD, &path, &times, AtFlags::SYMLINK_NOFOLLOW));
    })?;
    Ok(result?)
}
