//! The folder `programs` in a node's data folder, and the downloads from outside the cluster that fill it.
//!
//! ```text
//! SHA256/file    complete, or not there
//! SHA256/part    is being written, by the holder of the folder's lock
//! ```

use crate::catalog::PinnedFile;
use regrow_build::cache::Sha256;
use regrow_http::transfer::{Credentials, Transfer};
use regrow_sys::error::reason;
use regrow_sys::file::{self, if_exists};
use regrow_text::url::without_password;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time between two looks at a download that another caller has begun.
const POLL: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(crate) struct FileCache(PathBuf);

/// How far a node is with a file, the furthest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DownloadProgress {
    Complete,
    /// The download is under way, or has failed.
    Begun,
    Missing,
}

/// Why a node does not have a file.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum DownloadError {
    #[error(
        "cannot download {name}: {}\n  try again, or name a mirror that has it in the cluster's spec: `runtimes: {{mirror: URL}}`",
        failures.join("; ")
    )]
    Unavailable { name: String, failures: Vec<String> },
    #[error("there are no programs for the architecture {0}")]
    Architecture(&'static str),
    #[error("cannot keep a download: {}", reason(.0))]
    Disk(#[from] io::Error),
}

impl FileCache {
    pub(crate) fn in_data(data: &Path) -> FileCache {
        FileCache(std::path::absolute(data).unwrap_or_else(|_| data.to_owned()).join("programs"))
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.0
    }

    pub(crate) fn progress(&self, file: &PinnedFile) -> DownloadProgress {
        if self.path(file).exists() {
            DownloadProgress::Complete
        } else if self.0.join(file.sha256).exists() {
            DownloadProgress::Begun
        } else {
            DownloadProgress::Missing
        }
    }

    /// Its path, if it is here and intact.
    pub(crate) async fn find(&self, file: &PinnedFile) -> Result<Option<PathBuf>, DownloadError> {
        let cache = self.clone();
        let file = file.clone();
        blocking(move || Ok(cache.intact(&file)?)).await
    }

    /// Returns its path, after a download if it is not here. The download goes on when the future is dropped.
    pub(crate) async fn download(&self, file: &PinnedFile, mirror: Option<&str>) -> Result<PathBuf, DownloadError> {
        loop {
            let cache = self.clone();
            let urls = file.urls(mirror);
            let file = file.clone();
            if let Some(path) = blocking(move || cache.try_download(&file, &urls)).await? {
                return Ok(path);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Keeps what another node has sent. `None`: it does not have the checksum.
    pub(crate) async fn add(&self, file: &PinnedFile, content: Vec<u8>) -> Result<Option<PathBuf>, DownloadError> {
        let folder = self.0.join(file.sha256);
        let path = self.path(file);
        let sha256 = file.sha256;
        let keep = move || {
            if Sha256::of(&content).as_str() != sha256 {
                return Ok(None);
            }
            fs::create_dir_all(folder)?;
            file::replace(&path, &content, 0o644)?;
            Ok(Some(path))
        };
        blocking(keep).await
    }

    pub(crate) async fn remove_unpinned(&self) -> io::Result<()> {
        let Some(mut entries) = if_exists(tokio::fs::read_dir(&self.0).await)? else { return Ok(()) };
        while let Some(entry) = entries.next_entry().await? {
            let is_pinned = entry.file_name().to_str().and_then(PinnedFile::with_checksum).is_some();
            if !is_pinned && entry.file_type().await?.is_dir() {
                tokio::fs::remove_dir_all(entry.path()).await?;
            }
        }
        Ok(())
    }

    /// `None`: another download of it is under way.
    fn try_download(&self, file: &PinnedFile, urls: &[String]) -> Result<Option<PathBuf>, DownloadError> {
        let folder = self.0.join(file.sha256);
        fs::create_dir_all(&folder)?;
        let turn = File::open(&folder)?;
        match turn.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        if let Some(path) = self.intact(file)? {
            return Ok(Some(path));
        }
        let part = folder.join("part");
        let mut failures = Vec::new();
        for url in urls {
            let shown = without_password(url);
            tracing::debug!("downloading {shown}");
            let why = match Transfer::Get(&part).run(url, &Credentials::default()) {
                Ok(200) if Sha256::of_file(&part)?.as_str() == file.sha256 => {
                    fs::rename(&part, self.path(file))?;
                    return Ok(Some(self.path(file)));
                }
                Ok(200) => "it does not have the expected SHA-256".to_owned(),
                Ok(status) => format!("HTTP status {status}"),
                Err(error) => error.to_string(),
            };
            failures.push(format!("{shown}: {why}"));
        }
        if_exists(fs::remove_file(&part))?;
        Err(DownloadError::Unavailable { name: file.name().to_owned(), failures })
    }

    /// The checksum is compared at each use, so a download needs no sync.
    fn intact(&self, file: &PinnedFile) -> io::Result<Option<PathBuf>> {
        let path = self.path(file);
        let found = if_exists(Sha256::of_file(&path))?;
        Ok(found.is_some_and(|found| found.as_str() == file.sha256).then_some(path))
    }

    fn path(&self, file: &PinnedFile) -> PathBuf {
        self.0.join(file.sha256).join("file")
    }
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DownloadError> + Send + 'static,
) -> Result<T, DownloadError> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::from)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_with_another_checksum_is_neither_kept_nor_used() -> Result<(), DownloadError> {
        let data = tempfile::tempdir()?;
        let cache = FileCache::in_data(data.path());
        let mut file = PinnedFile::installer().expect("this architecture has one");
        file.sha256 = Sha256::of(b"right").as_str().to_owned().leak();

        assert_eq!(cache.add(&file, b"wrong".into()).await?, None);
        let path = cache.add(&file, b"right".into()).await?.expect("it has the checksum");
        assert_eq!(cache.find(&file).await?, Some(path.clone()));
        fs::write(&path, "damaged")?;
        assert_eq!(cache.find(&file).await?, None);

        cache.remove_unpinned().await?;
        assert!(!path.exists());
        Ok(())
    }
}
