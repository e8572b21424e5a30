//! Snapshots of the store in files: for `store snapshot`, and for regular backups.

use regrow_encryption::snapshot::EncryptedSnapshot;
use regrow_store::backup::{self, BackupError, Summary};
use regrow_store::{Error, Revision, Store};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::fs::File;
use tokio::io::AsyncWriteExt;

/// Why there is no snapshot. No part of it is left; a file of an earlier snapshot is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file or its folder cannot be written.
    #[expect(missing_docs, reason = "the message names the fields")]
    #[error("cannot {what} {}: {error}", path.display())]
    File { what: &'static str, path: PathBuf, error: io::Error },
    /// The store refused the snapshot, or failed.
    #[error("the store cannot be read: {0}")]
    Store(Error),
    /// The store did not send everything. Try again.
    #[error("the connection to the store was lost")]
    Interrupted,
    /// The data that the store sent fails verification.
    #[error("the store sent an incomplete snapshot: {0}")]
    Incomplete(BackupError),
}

/// A snapshot that was written and verified.
pub struct Saved {
    /// The store's revision.
    pub revision: Revision,
    /// The size of the file.
    pub bytes: u64,
    /// Its checksum, in hex.
    pub sha256: String,
    /// Its content.
    pub content: Content,
}

/// The facts about a snapshot that can be read without a key.
pub enum Content {
    /// It is not encrypted.
    Plain(Summary),
    /// With the id of its master key.
    Encrypted(String),
}

/// Removes the temporary file, unless it was renamed.
struct Unfinished<'a>(&'a Path);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.0);
    }
}

/// Writes a snapshot to `part`, which must not exist, verifies it, and renames it to `file`. `mode`: its permissions, less
/// those that the umask takes away; it has all secrets of the store. `progress` is called with the bytes written and the size.
pub async fn save(
    store: &dyn Store,
    file: &Path,
    part: &Path,
    mode: u32,
    mut progress: impl FnMut(u64, u64),
) -> Result<Saved, SnapshotError> {
    let wrong = |what, error| SnapshotError::File { what, path: part.to_owned(), error };
    // Before the store is asked, so that a missing folder is found at once.
    let mut options = File::options();
    let created = options.write(true).create_new(true).mode(mode).open(part).await;
    let mut output = created.map_err(|error| wrong("create", error))?;
    let _unfinished = Unfinished(part);
    let mut snapshot = store.snapshot().await.map_err(SnapshotError::Store)?;
    let (mut written, mut last) = (0_u64, None);
    while let Some(piece) = snapshot.next().await {
        let piece = piece.map_err(SnapshotError::Store)?;
        output.write_all(&piece.bytes).await.map_err(|error| wrong("write", error))?;
        written += piece.bytes.len() as u64;
        last = Some(piece.remaining);
        progress(written, written + piece.remaining);
    }
    if last != Some(0) {
        return Err(SnapshotError::Interrupted);
    }
    // Tokio writes in the background: an error of the last write comes here.
    output.flush().await.map_err(|error| wrong("write", error))?;
    output.sync_all().await.map_err(|error| wrong("sync", error))?;
    drop(output);
    let path = part.to_owned();
    let verified = tokio::task::spawn_blocking(move || verify(&path, written)).await;
    let verified = verified.map_err(|error| wrong("verify", io::Error::other(error)))?;
    let summary = verified.map_err(SnapshotError::Incomplete)?;
    tokio::fs::rename(part, file).await.map_err(|error| wrong("rename", error))?;
    let synced = async { File::open(regrow_sys::file::folder_of(file)).await?.sync_all().await }.await;
    synced.map_err(|error| wrong("sync the folder of", error))?;
    Ok(summary)
}

/// Verifies an encrypted snapshot. `None`: the file is not one.
pub fn encrypted(path: &Path) -> Result<Option<EncryptedSnapshot>, BackupError> {
    std::fs::File::open(path).and_then(|file| EncryptedSnapshot::verify(Arc::new(file))).map_err(|error| {
        match error.kind() {
            io::ErrorKind::InvalidData => BackupError::Damaged(error.to_string()),
            _ => BackupError::Read(error),
        }
    })
}

fn verify(path: &Path, bytes: u64) -> Result<Saved, BackupError> {
    if let Some(EncryptedSnapshot { footer, sha256, .. }) = encrypted(path)? {
        return Ok(Saved {
            revision: Revision(footer.revision),
            bytes,
            sha256,
            content: Content::Encrypted(footer.key.master),
        });
    }
    let summary = backup::verify(path)?;
    Ok(Saved { revision: summary.revision, bytes, sha256: summary.sha256.clone(), content: Content::Plain(summary) })
}
