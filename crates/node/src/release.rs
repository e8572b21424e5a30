//! The secrets that a commit has brought along: its encrypted files, which are plain in its checkout.

use regrow_model::Digest;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// A larger file is data rather than a password, key or file of settings, and is not masked.
const SECRET_BYTES_MAX: u64 = 64 << 10;

/// The checkout of one commit.
#[derive(Clone, Debug)]
pub struct Release {
    folder: PathBuf,
    /// The decrypted files, once the list of all files has been read: checks ask every second, and the list can be long.
    secret_files: Arc<OnceLock<Vec<PathBuf>>>,
}

impl Release {
    /// The one that a path is in, going by its name alone.
    pub fn around(path: &str) -> Option<Release> {
        let is_tree = |folder: &&Path| {
            let name = folder.file_name().and_then(|name| Digest::parse(name.to_str()?));
            name.is_some() && folder.parent().is_some_and(|parent| parent.ends_with("releases"))
        };
        let folder = Path::new(path).ancestors().find(is_tree)?.to_owned();
        Some(Release { folder, secret_files: Arc::default() })
    }

    /// The folder with its files.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The real path of the folder that the releases of its app share. Blocks.
    pub(crate) fn shared_folder(&self) -> std::io::Result<PathBuf> {
        self.folder.join("../../shared").canonicalize()
    }

    /// The texts of its decrypted files. Blocks.
    pub fn decrypted(&self) -> Vec<Secret> {
        let files = self.secret_files().into_iter().flatten();
        let small = files.filter(|path| path.metadata().is_ok_and(|it| it.len() <= SECRET_BYTES_MAX));
        small.filter_map(|path| Secret::read(path).ok()).collect()
    }

    /// `None` while the tree is not checked out.
    fn secret_files(&self) -> Option<&[PathBuf]> {
        if let Some(known) = self.secret_files.get() {
            return Some(known);
        }
        let stamps: Stamps = serde_json::from_slice(&fs::read(self.folder.with_extension("json")).ok()?).ok()?;
        let decrypted = stamps.iter().filter(|(_, (_, mode, ..))| mode & 0o777 == DECRYPTED_MODE);
        Some(self.secret_files.get_or_init(|| decrypted.map(|(path, _)| self.folder.join(path)).collect()))
    }
}

/// The mode of decrypted files, and of no others.
pub const DECRYPTED_MODE: u32 = 0o600;

/// Size, mode, and time of modification in seconds and nanoseconds.
pub type Stamp = (u64, u32, i64, i64);

/// The stamps of a checkout's files, by their paths.
pub type Stamps = BTreeMap<String, Stamp>;
