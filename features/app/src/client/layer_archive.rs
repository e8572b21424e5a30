//! The files of a layer as one compressed tar archive. Their times are kept, because Python's byte code names them. Blocks.

use super::blobs::check_room;
use super::compression::{Compression, decompressed};
use regrow_model::limits::UPLOAD_FILE_BYTES_MAX;
use regrow_node::sandbox::{WrittenFile, read_written};
use std::collections::HashSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use tar::{EntryType, Header};

const ENTRIES_MAX: u64 = 1_000_000;
/// Before compression. PyTorch with CUDA has about half of this.
const BYTES_MAX: u64 = 2 * UPLOAD_FILE_BYTES_MAX;
const HEADER_BYTES_MAX: u64 = 64 << 10;

/// Fails when its budget of bytes is used up. The crate `tar` reads a name of any length into memory.
struct Budgeted<'a, R> {
    from: R,
    budget: &'a std::cell::Cell<u64>,
}

/// The size of a layer so far.
#[derive(Default)]
struct Size {
    entries: u64,
    bytes: u64,
}

pub(super) fn pack(folder: &Path, to: impl Write) -> io::Result<()> {
    Compression::Zstd.write(to, |to| {
        let mut archive = tar::Builder::new(to);
        let mut size = Size::default();
        read_written(folder, |path, file| {
            let mut header = Header::new_gnu();
            header.set_mode(0o755);
            header.set_size(0);
            match file {
                WrittenFile::Folder => {
                    size.add(0, folder)?;
                    header.set_entry_type(EntryType::Directory);
                    archive.append_data(&mut header, path, io::empty())
                }
                WrittenFile::Link(target) => {
                    size.add(0, folder)?;
                    header.set_entry_type(EntryType::Symlink);
                    archive.append_link(&mut header, path, target)
                }
                WrittenFile::Regular(file) => {
                    let metadata = file.metadata()?;
                    size.add(metadata.len(), folder)?;
                    header.set_size(metadata.len());
                    header.set_mode(plain_mode(metadata.mode()));
                    header.set_mtime(metadata.mtime().try_into().unwrap_or(0));
                    archive.append_data(&mut header, path, file.take(metadata.len()))
                }
            }
        })?;
        archive.finish()
    })
}

/// Creates `folder`. A deployer can upload any archive, so each entry must be new, and in a folder that the archive has created.
pub(super) fn unpack(from: impl Read, folder: &Path, owner: Option<u32>) -> io::Result<()> {
    create_folder(folder)?;
    let mut folders = HashSet::from([PathBuf::new()]);
    let mut size = Size::default();
    let budget = std::cell::Cell::new(HEADER_BYTES_MAX);
    for entry in tar::Archive::new(Budgeted { from: decompressed(from)?, budget: &budget }).entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let unsafe_entry = || io::Error::new(io::ErrorKind::InvalidData, format!("{path:?} is not safe to unpack"));
        if path.file_name().is_none() || !path.parent().is_some_and(|parent| folders.contains(parent)) {
            return Err(unsafe_entry());
        }
        size.add(entry.size(), folder)?;
        budget.set(entry.size() + HEADER_BYTES_MAX);
        let target = folder.join(&path);
        match entry.header().entry_type() {
            EntryType::Directory => {
                create_folder(&target)?;
                folders.insert(path);
            }
            EntryType::Symlink => symlink(entry.link_name()?.ok_or_else(unsafe_entry)?, &target)?,
            EntryType::Regular => {
                let mut file = File::create_new(&target)?;
                io::copy(&mut entry, &mut file)?;
                file.set_permissions(Permissions::from_mode(plain_mode(entry.header().mode()?)))?;
                let modified = UNIX_EPOCH.checked_add(Duration::from_secs(entry.header().mtime()?));
                file.set_modified(modified.unwrap_or(UNIX_EPOCH))?;
            }
            _ => return Err(unsafe_entry()),
        }
        lchown(&target, owner, owner)?;
    }
    Ok(())
}

impl Size {
    fn add(&mut self, bytes: u64, folder: &Path) -> io::Result<()> {
        self.entries += 1;
        self.bytes = self.bytes.saturating_add(bytes);
        if self.entries > ENTRIES_MAX || self.bytes > BYTES_MAX {
            return Err(io::Error::other(format!(
                "a layer can have {ENTRIES_MAX} files, and {}",
                regrow_text::size(BYTES_MAX)
            )));
        }
        check_room(folder, bytes)
    }
}

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer)?;
        let left = self.budget.get().checked_sub(count as u64);
        self.budget.set(left.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a file's name is too long"))?);
        Ok(count)
    }
}

fn plain_mode(mode: u32) -> u32 {
    if mode & 0o100 == 0 { 0o644 } else { 0o755 }
}

fn create_folder(path: &Path) -> io::Result<()> {
    fs::create_dir(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_written_through_a_link_or_outside() {
        for (path, kind) in [
            ("link/file", EntryType::Regular),
            ("link", EntryType::Directory),
            ("../file", EntryType::Regular),
            ("device", EntryType::Block),
        ] {
            let outside = tempfile::tempdir().unwrap();
            let mut archive = tar::Builder::new(Vec::new());
            let mut header = Header::new_gnu();
            header.set_size(0);
            header.set_mode(0o644);
            header.set_entry_type(EntryType::Symlink);
            archive.append_link(&mut header, "link", outside.path()).unwrap();
            header.set_entry_type(kind);
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_cksum();
            archive.append(&header, io::empty()).unwrap();

            let layer = outside.path().join("layer");
            unpack(&archive.into_inner().unwrap()[..], &layer, None).expect_err(path);
            assert!(layer.join("link").is_symlink());
            assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1, "{path}");
        }
    }
}
