//! The files of an image, from its layers. Source: the OCI image specification, `layer.md`.

use super::archive::{Archive, compression};
use crate::error::{Cannot, Result};
use crate::{Scratch, program, tree};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

impl Archive {
    /// Unpacks all layers into a new folder. Owners, devices and set-user-id bits are left out.
    pub fn flatten(&self, scratch: &Scratch, root: &Path) -> Result<()> {
        fs::create_dir(root).cannot("create", root)?;
        for layer in &self.layers {
            let layer = decompressed(scratch, layer)?;
            // A whiteout applies only to the layers below, regardless of its position in the layer.
            each_entry(&layer, |_, path| remove_whiteout(root, path))?;
            each_entry(&layer, |entry, path| unpack(root, entry, path))?;
        }
        Ok(())
    }
}

/// A tar archive without compression: the file itself, or a temporary one.
pub(super) fn decompressed(scratch: &Scratch, file: &Path) -> Result<PathBuf> {
    let Some(name) = compression(file)? else { return Ok(file.to_owned()) };
    let plain = scratch.root().join("plain.tar");
    let mut shell = scratch.command("sh");
    program::output(shell.args(["-c", r#""$0" -dc <"$1" >"$2""#, name]).arg(file).arg(&plain), "")?;
    Ok(plain)
}

fn each_entry(layer: &Path, mut visit: impl FnMut(&mut tar::Entry<'_, File>, &Path) -> Result<()>) -> Result<()> {
    let mut archive = tar::Archive::new(File::open(layer).cannot("read", layer)?);
    for entry in archive.entries_with_seek().cannot("read", layer)? {
        let mut entry = entry.cannot("read", layer)?;
        let path = entry.path().cannot("read", layer)?.into_owned();
        visit(&mut entry, path.strip_prefix("/").unwrap_or(&path))?;
    }
    Ok(())
}

fn remove_whiteout(root: &Path, path: &Path) -> Result<()> {
    let (Some(name), Some(folder)) = (whiteout(path), parent(root, path)) else { return Ok(()) };
    match name {
        ".wh..opq" => {
            fs::read_dir(&folder).cannot("read", &folder)?.flatten().try_for_each(|it| tree::remove(&it.path()))
        }
        "" | "." | ".." => Ok(()),
        name => tree::remove(&folder.join(name)),
    }
}

fn unpack(root: &Path, entry: &mut tar::Entry<'_, File>, path: &Path) -> Result<()> {
    let kind = entry.header().entry_type();
    let is_special = kind.is_block_special() || kind.is_character_special() || kind.is_fifo();
    let Some(name) = path.file_name().filter(|_| !is_special && whiteout(path).is_none()) else { return Ok(()) };
    let target = || parent(root, path).map(|folder| folder.join(name));
    if let Some(old) = target().filter(|old| !kind.is_dir() || old.is_symlink() || !old.is_dir()) {
        tree::remove(&old)?;
    }
    entry.unpack_in(root).cannot("unpack", path)?;
    match target().filter(|_| kind.is_dir()) {
        // Later entries are written into it, also if the image has it read-only.
        Some(folder) => fs::set_permissions(&folder, PermissionsExt::from_mode(0o755)).cannot("unpack", path),
        None => Ok(()),
    }
}

/// The name that an entry removes.
fn whiteout(path: &Path) -> Option<&str> {
    path.file_name()?.to_str()?.strip_prefix(".wh.")
}

/// The real folder of an entry, if it exists and no link leads out of `root`.
fn parent(root: &Path, path: &Path) -> Option<PathBuf> {
    root.join(path.parent()?).canonicalize().ok().filter(|folder| folder.starts_with(root) && folder.is_dir())
}
