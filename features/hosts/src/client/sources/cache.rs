//! The last good answer of a source, in `~/.cache/regrow/inventory`.

use crate::decide::sources::Host;
use regrow_model::Digest;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// The cache of one source. The digest is of all that says which hosts the source has.
pub(crate) struct Cache(pub Digest);

impl Cache {
    /// The hosts, and how long ago the source had them.
    pub(crate) fn read(&self) -> Option<(Vec<Host>, Duration)> {
        let path = folder().ok()?.join(self.0.to_string());
        let age = path.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
        Some((serde_json::from_slice(&fs::read(path).ok()?).ok()?, age))
    }

    /// Replaces them whole or not at all.
    pub(crate) fn write(&self, hosts: &[Host]) -> io::Result<()> {
        let (folder, json) = (folder()?, serde_json::to_vec(hosts)?);
        let path = folder.join(self.0.to_string());
        if fs::read(&path).is_ok_and(|known| known == json) {
            return File::open(path)?.set_modified(SystemTime::now());
        }
        regrow_sys::file::replace_with(&path, |file| file.write_all(&json))
    }
}

fn folder() -> io::Result<PathBuf> {
    let named = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = named
        .or_else(|| Some(std::env::home_dir()?.join(".cache")))
        .ok_or_else(|| io::Error::other("HOME is not set"))?;
    let folder = caches.join("regrow/inventory");
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    let found = folder.metadata()?;
    if found.uid() != rustix::process::geteuid().as_raw() || found.mode() & 0o022 != 0 {
        return Err(io::Error::other(format!("another user can write to {}", folder.display())));
    }
    Ok(folder)
}
