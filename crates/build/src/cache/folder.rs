//! Reading and writing entries.

use super::{ActionResult, Hasher, Sha256};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use tempfile::NamedTempFile;

/// The folder of a cache. It is created by the first write.
#[derive(Clone, Debug)]
pub struct Cache {
    root: PathBuf,
}

/// A blob that is being written. If it is dropped, nothing is stored.
pub struct NewBlob {
    cache: Cache,
    file: NamedTempFile,
    hasher: Hasher,
}

/// Why an entry was not stored. The cache is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// The disk refused.
    #[error("cannot write to the cache {}: {source}", path.display())]
    Disk {
        /// The cache's folder.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another user could put results there.
    #[error("the cache {} belongs to another user, or others can write to it: choose a folder of your own", .0.display())]
    NotPrivate(PathBuf),
    /// The content does not have the hash that its sender named.
    #[error("its SHA-256 is {found}, not {expected}")]
    Mismatch {
        /// The hash that the sender named.
        expected: Sha256,
        /// The actual hash of the content.
        found: Sha256,
    },
    /// The sender's bytes are not a result.
    #[error("it is not an ActionResult of Bazel's remote execution API")]
    NoResult,
}

impl Cache {
    /// The cache in this folder.
    pub fn new(root: PathBuf) -> Cache {
        Cache { root }
    }

    /// Its folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates a folder in the cache, for its owner alone, and checks that nobody else can write to the cache.
    pub fn folder(&self, name: &str) -> Result<PathBuf, CacheError> {
        let create = |path: &Path| fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
        let root = create(&self.root).and_then(|()| self.root.metadata()).map_err(|source| self.disk(source))?;
        if root.uid() != rustix::process::geteuid().as_raw() || root.mode() & 0o022 != 0 {
            return Err(CacheError::NotPrivate(self.root.clone()));
        }
        let path = self.root.join(name);
        create(&path).map_err(|source| self.disk(source))?;
        Ok(path)
    }

    /// The file of a blob, which now counts as recently used. `None`: it is not there.
    pub fn blob(&self, hash: &Sha256) -> Option<PathBuf> {
        touched(self.root.join("cas").join(hash.as_str()))
    }

    /// The same after a check of its content. A damaged blob is removed.
    pub fn verified_blob(&self, hash: &Sha256) -> Option<PathBuf> {
        let path = self.blob(hash)?;
        if Sha256::of_file(&path).ok()? == *hash {
            return Some(path);
        }
        let _ = fs::remove_file(path);
        None
    }

    /// Begins a blob.
    pub fn new_blob(&self) -> Result<NewBlob, CacheError> {
        Ok(NewBlob { cache: self.clone(), file: self.temporary()?, hasher: Hasher::default() })
    }

    /// Moves a file of the same file system into the cache, and returns its hash and its new path.
    pub fn insert(&self, file: &Path, expected: Option<&Sha256>) -> Result<(Sha256, PathBuf), CacheError> {
        let hash = checked(Sha256::of_file(file).map_err(|source| self.disk(source))?, expected)?;
        let path = self.folder("cas")?.join(hash.as_str());
        File::open(file)
            .and_then(|it| it.sync_data())
            .and_then(|()| fs::rename(file, &path))
            .map_err(|it| self.disk(it))?;
        Ok((hash, path))
    }

    /// The encoded [`ActionResult`] of an action, if all its blobs are there.
    pub fn result(&self, key: &Sha256) -> Option<Vec<u8>> {
        let bytes = fs::read(touched(self.root.join("ac").join(key.as_str()))?).ok()?;
        let blobs = ActionResult::read(&bytes)?.blobs(|hash| fs::read(self.blob(hash)?).ok())?;
        blobs.iter().all(|hash| self.blob(hash).is_some()).then_some(bytes)
    }

    /// Stores an encoded [`ActionResult`].
    pub fn set_result(&self, key: &Sha256, bytes: &[u8]) -> Result<(), CacheError> {
        ActionResult::read(bytes).ok_or(CacheError::NoResult)?;
        self.write(&self.folder("ac")?.join(key.as_str()), bytes)
    }

    /// Removes the uploads that a killed process left. Only the one process that receives uploads may call it.
    pub fn remove_uploads(&self) {
        let _ = fs::remove_dir_all(self.root.join("uploads"));
    }

    /// Writes a file in the cache, whole or not at all.
    pub fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), CacheError> {
        let mut file = self.temporary()?;
        file.write_all(bytes).and_then(|()| persist(file, path)).map_err(|source| self.disk(source))
    }

    fn temporary(&self) -> Result<NamedTempFile, CacheError> {
        NamedTempFile::new_in(self.folder("uploads")?).map_err(|source| self.disk(source))
    }

    fn disk(&self, source: io::Error) -> CacheError {
        CacheError::Disk { path: self.root.clone(), source }
    }
}

impl NewBlob {
    /// Adds to its content.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), CacheError> {
        self.file.write_all(bytes).and_then(|()| self.hasher.write_all(bytes)).map_err(|it| self.cache.disk(it))
    }

    /// Stores it, if it has this hash.
    pub fn finish(self, expected: &Sha256) -> Result<(), CacheError> {
        let hash = checked(self.hasher.finish(), Some(expected))?;
        persist(self.file, &self.cache.folder("cas")?.join(hash.as_str())).map_err(|source| self.cache.disk(source))
    }
}

fn checked(found: Sha256, expected: Option<&Sha256>) -> Result<Sha256, CacheError> {
    match expected {
        Some(expected) if *expected != found => Err(CacheError::Mismatch { expected: expected.clone(), found }),
        _ => Ok(found),
    }
}

fn persist(file: NamedTempFile, path: &Path) -> io::Result<()> {
    file.as_file().sync_data()?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

/// The time of modification says when an entry was last used.
fn touched(path: PathBuf) -> Option<PathBuf> {
    let _ = File::open(&path).ok()?.set_modified(SystemTime::now());
    Some(path)
}
