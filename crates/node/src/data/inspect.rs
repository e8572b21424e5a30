//! Reads the facts about a location. Blocks, and changes nothing.

use super::{BackingFiles, marker};
use crate::error::io_error;
use crate::walk;
use regrow_model::Time;
use regrow_model::data::{DataLocation, ExpectedData, FileSystem};
use regrow_model::observed::WorldError;
use regrow_scheduler::data::verdict::{Content, FoundData, Marking};
use regrow_sys::file::if_exists;
use rustix::fs::{FileType, Stat};
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Instant;
use std::{fs, io};

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

pub(super) fn look(
    storage: &BackingFiles,
    location: &DataLocation,
    expected: &ExpectedData,
) -> Result<FoundData, WorldError> {
    let unseen = |content| FoundData {
        content,
        marking: Marking::Unsupported,
        file_system: FileSystem::default(),
        changed_at: None,
        is_first_start: false,
    };
    let path = match storage {
        BackingFiles::Path(path) => path,
        BackingFiles::HiddenVolume => return Ok(unseen(Content::Files)),
        BackingFiles::NoVolume => return Ok(unseen(Content::Missing)),
    };
    let content = match content(path) {
        Ok(content) => content,
        // Docker may see what the agent's user may not.
        Err(source) if source.kind() == io::ErrorKind::PermissionDenied => Content::Files,
        Err(source) => return Err(io_error(format!("cannot read its {location}"), &source)),
    };
    let changed_at = if matches!(expected, ExpectedData::Moved(_)) { last_change(path).ok() } else { None };
    let file_system = file_system(path).unwrap_or_default();
    Ok(FoundData { content, marking: marker::read(path), file_system, changed_at, is_first_start: false })
}

/// See [`super::LocalData::size`].
pub(super) fn size(path: &Path, deadline: Instant) -> Option<u64> {
    let bytes_of = |stat: &Stat| u64::try_from(stat.st_blocks).unwrap_or(0) * BLOCK_BYTES;
    let mut bytes = bytes_of(&rustix::fs::stat(path).ok()?);
    let walked = walk::below(path, |entry| {
        bytes += bytes_of(&entry.stat);
        Ok(if Instant::now() < deadline { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    });
    walked.ok()?.is_continue().then_some(bytes)
}

fn content(path: &Path) -> io::Result<Content> {
    let Some(metadata) = if_exists(fs::metadata(path))? else { return Ok(Content::Missing) };
    let is_empty = if metadata.is_dir() {
        let until_file = |entry: &walk::FolderEntry<'_>| match entry.file_type() {
            FileType::Directory => Ok(ControlFlow::Continue(())),
            _ => Ok(ControlFlow::Break(())),
        };
        walk::below(path, until_file)?.is_continue()
    } else {
        metadata.is_file() && metadata.len() == 0
    };
    Ok(if is_empty { Content::Empty } else { Content::Files })
}

/// The time of the inode's change counts, because a copy can keep the time of modification.
fn last_change(path: &Path) -> io::Result<Time> {
    let changed_at = |stat: &Stat| {
        let millis = i128::from(stat.st_ctime) * 1_000 + i128::from(stat.st_ctime_nsec) / 1_000_000;
        Time(u64::try_from(millis).unwrap_or(0))
    };
    let top = rustix::fs::stat(path)?;
    let mut last = if path.is_dir() { Time::default() } else { changed_at(&top) };
    let _ = walk::below(path, |entry| {
        last = last.max(changed_at(&entry.stat));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(last)
}

/// The file system of a path, or of the nearest folder above it that exists. Source: proc_pid_mounts(5).
fn file_system(path: &Path) -> Option<FileSystem> {
    let existing = path.ancestors().find_map(|above| above.canonicalize().ok())?;
    let table = fs::read("/proc/self/mounts").ok()?;
    let table = String::from_utf8_lossy(&table);
    let mounts = table.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let mount = fields.next()?.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\");
        Some((mount, fields.next()?))
    });
    let (mount, kind) = mounts.filter(|(mount, _)| existing.starts_with(mount)).max_by_key(|(mount, _)| mount.len())?;
    let boot = crate::proc::boot().ok().filter(|_| kind == "tmpfs");
    Some(FileSystem { mount, boot: boot.map(str::to_owned) })
}
