//! Small files of our own, written so that a crash leaves either the old or the new one.

use regrow_sys::file;
use regrow_sys::file::if_exists;
pub use regrow_sys::file::sync_folder_of;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Largest file of our own that is read: a record of a few hundred bytes, or a manifest of a set's files.
const RECORD_BYTES_MAX: u64 = 1 << 20;

/// Writes `value` as JSON to `path`: complete or not at all, and still there after a power cut.
pub fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    file::replace(path, &serde_json::to_vec(value)?, file::SHARED)
}

/// A file that cannot fail for want of space: room for it is taken long before it is written.
#[derive(Debug)]
pub(crate) struct Reserved {
    file: File,
    temporary: PathBuf,
    path: PathBuf,
}

impl Reserved {
    const EXTENSION: &str = "reserved";

    /// Reads the value, also while a slow disk holds up its writer.
    pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
        // In this order, a rename in between hides nothing.
        read_json(&path.with_extension(Reserved::EXTENSION)).or_else(|| read_json(path))
    }

    /// Takes `bytes` of room beside `path`. A file system that cannot reserve is taken as it is.
    pub(crate) fn new(path: &Path, bytes: u64) -> io::Result<Reserved> {
        let temporary = path.with_extension(Reserved::EXTENSION);
        let file = File::create(&temporary)?;
        match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
            Ok(()) | Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => {}
            Err(source) => return Err(source.into()),
        }
        Ok(Reserved { file, temporary, path: path.to_owned() })
    }

    /// Writes `value` as JSON to the path: complete or not at all, and still there after a power cut.
    pub(crate) fn write(&self, value: &impl Serialize) -> io::Result<()> {
        let bytes = serde_json::to_vec(value)?;
        self.file.write_all_at(&bytes, 0)?;
        self.file.set_len(bytes.len() as u64)?;
        self.file.sync_all()?;
        fs::rename(&self.temporary, &self.path)?;
        sync_folder_of(&self.path)
    }
}

/// Reads JSON from `path`; `None` when there is no such file, or when it is not ours to understand.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Option<T> {
    try_read_json(path).ok().flatten()
}

/// As [`read_json`], for who must know a file that is not there from one that cannot be read now.
pub(crate) fn try_read_json<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let mut bytes = Vec::new();
    let Some(file) = if_exists(File::open(path))? else { return Ok(None) };
    file.take(RECORD_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(serde_json::from_slice(&bytes).ok())
}

/// Makes a folder with all that lead to it, each durable in the one above.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|folder| !folder.exists()).collect();
    fs::create_dir_all(path)?;
    missing.iter().rev().try_for_each(|folder| sync_folder_of(folder))
}

/// Makes a new file, in place of one that is there, for this user alone: it may hold what others may not read.
pub fn create_private(path: &Path) -> io::Result<File> {
    remove(path)?;
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// Removes a file; that it is not there is no error.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    if_exists(fs::remove_file(path)).map(drop)
}
