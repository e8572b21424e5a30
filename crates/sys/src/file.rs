//! Files that a crash leaves either old or new.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file that all may read, as far as the umask allows.
pub const SHARED: u32 = 0o666;

/// Replaces a file, and syncs it and its folder. One writer at a time for each path.
///
/// The content goes to `.NAME.new` beside it first. After an error that file is removed, so it takes no room on a full disk.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let staged = path.with_file_name(OsString::from_iter([".".as_ref(), name, ".new".as_ref()]));
    // A crash may have left one, with another mode.
    let _ = fs::remove_file(&staged);
    let mut file = File::options().write(true).create_new(true).mode(mode).open(&staged)?;
    let written = file.write_all(content).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&staged, path));
    written.inspect_err(|_| _ = fs::remove_file(&staged))?;
    sync_folder_of(path)
}

/// Replaces a file that other processes may write too, with what `fill` writes into a new, private file beside it.
pub fn replace_with(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let mut staged = tempfile::NamedTempFile::with_prefix_in(".regrow-", folder_of(path))?;
    fill(staged.as_file_mut())?;
    staged.as_file().sync_all()?;
    staged.persist(path)?;
    sync_folder_of(path)
}

/// `None` in place of the error for a file that does not exist.
pub fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// The folder that holds `path`.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Makes the names in the folder that holds `path` durable.
pub fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn leftovers_neither_open_a_file_nor_stay() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("key");
        fs::write(folder.path().join(".key.new"), "longer, and readable by all").expect("written");
        replace(&path, b"new", PRIVATE).expect("replaced");
        assert_eq!(fs::read(&path).expect("a file"), b"new");
        assert_eq!(path.metadata().expect("a file").permissions().mode() & 0o777, PRIVATE);

        fs::create_dir(folder.path().join("taken")).expect("created");
        assert!(replace(&folder.path().join("taken"), b"new", PRIVATE).is_err());
        assert_eq!(fs::read_dir(folder.path()).expect("a folder").count(), 2);
    }
}
