//! A file that others write too, such as `/etc/hosts`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Any user can lock a folder, so the wait for it is bounded.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(10);

/// A file that was read. Other commands of Regrow wait until it is dropped.
pub(crate) struct SharedFile {
    /// Behind symbolic links.
    path: PathBuf,
    /// Empty if it does not exist.
    pub content: Vec<u8>,
    _lock: Option<File>,
}

impl SharedFile {
    /// Creates nothing. Blocks.
    pub(crate) fn read(path: &Path) -> io::Result<SharedFile> {
        let path = if path.is_symlink() { path.canonicalize()? } else { std::path::absolute(path)? };
        let (lock, start) = (path.parent().and_then(|folder| File::open(folder).ok()), Instant::now());
        let is_taken = |folder: &File| matches!(folder.try_lock(), Err(fs::TryLockError::WouldBlock));
        while lock.as_ref().is_some_and(is_taken) && start.elapsed() < LOCK_WAIT_MAX {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(SharedFile { content: content(&path)?, path, _lock: lock })
    }

    /// Keeps its owner and mode; a new file gets `mode`. A mounted file, or one with hard links, is written in place.
    pub(crate) fn write(self, bytes: &[u8], mode: u32) -> io::Result<()> {
        let has_links = self.path.metadata().is_ok_and(|found| found.nlink() > 1);
        let is_fixed = |kind| {
            matches!(kind, ErrorKind::ResourceBusy | ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
        };
        match if has_links { self.overwrite(bytes) } else { self.replace(bytes, mode) } {
            Err(error) if is_fixed(error.kind()) && self.path.exists() => self.overwrite(bytes),
            result => result,
        }
    }

    fn replace(&self, bytes: &[u8], mode: u32) -> io::Result<()> {
        let folder = self.path.parent().ok_or(ErrorKind::IsADirectory)?;
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        regrow_sys::file::replace_with(&self.path, |file| {
            file.write_all(bytes)?;
            regrow_node::files::resemble(file, &self.path, false, mode, true)?;
            // The slow part comes first, so that hardly any time passes between the comparison and the rename.
            file.sync_all()?;
            if content(&self.path)? != self.content {
                return Err(io::Error::other("another program has just changed it; try again"));
            }
            Ok(())
        })
    }

    fn overwrite(&self, bytes: &[u8]) -> io::Result<()> {
        let (file, old) = (File::options().write(true).open(&self.path)?, self.content.len());
        // It grows first, so that a full disk leaves the old lines whole.
        let room = vec![b'\n'; bytes.len().saturating_sub(old)];
        file.write_all_at(&room, old as u64).inspect_err(|_| _ = file.set_len(old as u64))?;
        file.write_all_at(bytes, 0)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_all()
    }
}

fn content(path: &Path) -> io::Result<Vec<u8>> {
    match path.metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Ok(found) if !found.is_file() => Err(io::Error::other("it is not a regular file")),
        _ => fs::read(path),
    }
}
