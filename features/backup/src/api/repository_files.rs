//! The files of one repository, in the layout of restic's local backend. Source: restic's "References", "Repository Layout".

use crate::client::folder::create_private;
use crate::client::room::DiskReserve;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use regrow_sys::file::{if_exists, sync_folder_of};
use ring::digest::{Context, SHA256};
use serde::Serialize;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::NamedTempFile;

/// Twice the largest pack that restic can be told to write.
const FILE_BYTES_MAX: u64 = 256 << 20;
/// The unit of reading and writing. Each block costs a switch to another thread, and HTTP delivers at most 16 KiB at a time.
const BLOCK_BYTES: usize = 512 << 10;
const SILENCE_MAX: Duration = Duration::from_secs(60);
const ID_LENGTH: usize = 64;
/// The folder for uploads. A killed agent can leave some, which are removed at this age.
const UPLOADS: &str = "tmp";
const UPLOAD_AGE_MAX: Duration = Duration::from_secs(3_600);

pub(super) struct RepositoryFiles {
    folder: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Config,
    Data,
    Index,
    Key,
    Lock,
    Snapshot,
}

/// Each file but the configuration is named by the SHA-256 of its content.
pub(super) struct RepositoryFile {
    pub(super) kind: FileKind,
    id: String,
}

#[derive(Serialize)]
pub(super) struct ListedFile {
    name: String,
    size: u64,
}

pub(super) enum ServeError {
    NotFound,
    Forbidden,
    /// The body is not the file that its name or its length says.
    BadContent,
    BadRange,
    Full,
    Disk(io::Error),
}

/// A file that is being received. It is deleted when this is dropped.
struct Upload {
    file: NamedTempFile,
    reserve: DiskReserve,
    /// The bytes that are neither hashed nor written yet.
    buffer: Vec<u8>,
    hash: Context,
    has_room: bool,
}

impl FileKind {
    const IN_FOLDERS: [FileKind; 5] =
        [FileKind::Data, FileKind::Index, FileKind::Key, FileKind::Lock, FileKind::Snapshot];

    pub(super) fn of_folder(name: &str) -> Option<FileKind> {
        FileKind::IN_FOLDERS.into_iter().find(|kind| kind.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            FileKind::Config => "config",
            FileKind::Data => "data",
            FileKind::Index => "index",
            FileKind::Key => "keys",
            FileKind::Lock => "locks",
            FileKind::Snapshot => "snapshots",
        }
    }
}

impl RepositoryFile {
    pub(super) fn parse(path: &str) -> Option<RepositoryFile> {
        if path == FileKind::Config.name() {
            return Some(RepositoryFile { kind: FileKind::Config, id: String::new() });
        }
        let (folder, id) = path.split_once('/')?;
        let kind = FileKind::of_folder(folder)?;
        is_id(id).then(|| RepositoryFile { kind, id: id.to_owned() })
    }
}

impl RepositoryFiles {
    pub(super) fn new(folder: PathBuf) -> RepositoryFiles {
        RepositoryFiles { folder }
    }

    pub(super) async fn create(self) -> Result<(), ServeError> {
        blocking(move || {
            let folders = FileKind::IN_FOLDERS.map(FileKind::name).into_iter().chain([UPLOADS]);
            folders.map(|name| self.folder.join(name)).try_for_each(|folder| create_private(&folder))?;
            self.folder.join(UPLOADS).ancestors().take(4).try_for_each(sync_folder_of)
        })
        .await
    }

    pub(super) async fn list(self, kind: FileKind) -> Result<Vec<ListedFile>, ServeError> {
        blocking(move || {
            // Each run of restic that writes begins with the locks.
            if kind == FileKind::Lock {
                remove_old_uploads(&self.folder.join(UPLOADS));
            }
            let mut files = Vec::new();
            let mut folders = vec![self.folder.join(kind.name())];
            while let Some(folder) = folders.pop() {
                for entry in std::fs::read_dir(folder)? {
                    let entry = entry?;
                    let name = entry.file_name().to_string_lossy().into_owned();
                    match if_exists(entry.metadata())? {
                        Some(metadata) if metadata.is_dir() => folders.push(entry.path()),
                        Some(metadata) if is_id(&name) => files.push(ListedFile { name, size: metadata.len() }),
                        Some(_) | None => {}
                    }
                }
            }
            Ok(files)
        })
        .await
    }

    pub(super) async fn size(&self, file: &RepositoryFile) -> Result<u64, ServeError> {
        Ok(tokio::fs::metadata(self.path(file)).await?.len())
    }

    /// Returns the length of the content, and the content.
    pub(super) async fn read(
        &self,
        file: &RepositoryFile,
        range: Option<RangeInclusive<u64>>,
    ) -> Result<(u64, Body), ServeError> {
        let opened = tokio::fs::File::open(self.path(file)).await?;
        let size = opened.metadata().await?.len();
        let range = range.unwrap_or(0..=u64::MAX);
        let end = size.min(range.end().saturating_add(1));
        let length = end.checked_sub(*range.start()).ok_or(ServeError::BadRange)?;
        let mut opened = opened.into_std().await;
        opened.seek(SeekFrom::Start(*range.start()))?;
        Ok((length, Body::from_stream(blocks(opened.take(length)))))
    }

    /// The file is on the disk when this returns. No content but its own can replace a file.
    pub(super) async fn write(&self, file: &RepositoryFile, length: u64, body: Body) -> Result<(), ServeError> {
        let path = self.path(file);
        if length > FILE_BYTES_MAX {
            return Err(ServeError::BadContent);
        }
        if file.kind == FileKind::Config && tokio::fs::try_exists(&path).await? {
            return Err(ServeError::Forbidden);
        }
        let uploads = self.folder.join(UPLOADS);
        // The other files are small, and deleting backups needs them.
        let reserve = if file.kind == FileKind::Data { DiskReserve::Storage } else { DiskReserve::Working };
        let mut upload = blocking(move || Upload::create(&uploads, reserve)).await?;
        let mut missing = length;
        let mut body = body.into_data_stream();
        while let Some(chunk) = tokio::time::timeout(SILENCE_MAX, body.next()).await.map_err(io::Error::from)? {
            let chunk = chunk.map_err(|_| ServeError::BadContent)?;
            missing = missing.checked_sub(chunk.len() as u64).ok_or(ServeError::BadContent)?;
            upload.buffer.extend_from_slice(&chunk);
            if upload.buffer.len() >= BLOCK_BYTES || missing == 0 {
                upload = blocking(move || upload.write_buffer().map(|()| upload)).await?;
            }
        }
        if !upload.has_room {
            return Err(ServeError::Full);
        }
        if missing > 0 || file.kind != FileKind::Config && hex::encode(upload.hash.finish()) != file.id {
            return Err(ServeError::BadContent);
        }
        blocking(move || {
            upload.file.as_file().sync_all()?;
            create_private(regrow_sys::file::folder_of(&path))?;
            upload.file.persist(&path)?;
            path.ancestors().take(2).try_for_each(sync_folder_of)
        })
        .await
    }

    pub(super) async fn delete(&self, file: &RepositoryFile) -> Result<(), ServeError> {
        Ok(if_exists(tokio::fs::remove_file(self.path(file)).await).map(drop)?)
    }

    fn path(&self, file: &RepositoryFile) -> PathBuf {
        let top = self.folder.join(file.kind.name());
        match file.kind {
            FileKind::Config => top,
            FileKind::Data => top.join(&file.id[..2]).join(&file.id),
            FileKind::Index | FileKind::Key | FileKind::Lock | FileKind::Snapshot => top.join(&file.id),
        }
    }
}

impl Upload {
    fn create(folder: &Path, reserve: DiskReserve) -> io::Result<Upload> {
        let file = NamedTempFile::new_in(folder)?;
        Ok(Upload { file, reserve, buffer: Vec::new(), hash: Context::new(&SHA256), has_room: true })
    }

    /// Without room it drops the bytes. The rest must still be read, because a client that cannot send does not look at the response.
    fn write_buffer(&mut self) -> io::Result<()> {
        self.has_room = self.has_room && self.reserve.check(self.file.path(), self.buffer.len() as u64).is_ok();
        if self.has_room {
            self.hash.update(&self.buffer);
            self.file.write_all(&self.buffer)?;
        }
        self.buffer.clear();
        Ok(())
    }
}

impl From<io::Error> for ServeError {
    fn from(error: io::Error) -> ServeError {
        match error.kind() {
            io::ErrorKind::NotFound => ServeError::NotFound,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ServeError::Full,
            _ => ServeError::Disk(error),
        }
    }
}

impl IntoResponse for ServeError {
    fn into_response(self) -> Response {
        let status = match self {
            ServeError::NotFound => StatusCode::NOT_FOUND,
            ServeError::Forbidden => StatusCode::FORBIDDEN,
            ServeError::BadContent => StatusCode::BAD_REQUEST,
            ServeError::BadRange => StatusCode::RANGE_NOT_SATISFIABLE,
            ServeError::Full => StatusCode::INSUFFICIENT_STORAGE,
            ServeError::Disk(error) => {
                tracing::warn!("cannot serve a repository of backups: {error}");
                StatusCode::INTERNAL_SERVER_ERROR
            }
        };
        status.into_response()
    }
}

/// The content of a file, for the body of a response.
fn blocks(file: Take<File>) -> impl Stream<Item = io::Result<Vec<u8>>> + Send {
    let next = |mut file: Take<File>| {
        let length = file.limit().min(BLOCK_BYTES as u64);
        let mut block = Vec::with_capacity(length as usize);
        file.by_ref().take(length).read_to_end(&mut block)?;
        Ok((!block.is_empty()).then_some((block, file)))
    };
    stream::try_unfold(file, move |file| async move { tokio::task::spawn_blocking(move || next(file)).await? })
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, ServeError> {
    Ok(tokio::task::spawn_blocking(work).await.map_err(io::Error::from)??)
}

fn is_id(name: &str) -> bool {
    name.len() == ID_LENGTH && name.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn remove_old_uploads(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let age = entry.metadata().and_then(|file| file.modified()).ok().and_then(|modified| modified.elapsed().ok());
        if age.is_some_and(|age| age > UPLOAD_AGE_MAX) {
            let _ = std::fs::remove_file(entry.path());
        }
    }
}
