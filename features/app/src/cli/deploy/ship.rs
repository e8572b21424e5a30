//! Sends a node those files of an app that it does not have.

use super::hashes::KnownHashes;
use crate::client::blob_archive::append;
use crate::client::compression::Compression;
use crate::client::pipe;
use crate::decide::built::remove_unused;
use crate::decide::manifest::Manifest;
use regrow_build::app::SlugFile;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_client::progress::Progress;
use regrow_model::app::{Tree, TreeEntry};
use regrow_model::limits::UPLOAD_FILES_MAX;
use regrow_model::{Digest, Name};
use regrow_plan::Resolved;
use regrow_text::{counted, size};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::thread;

/// A transfer of more bytes is announced, because it can take a while.
const ANNOUNCED_BYTES: u64 = 1 << 20;

pub(super) struct Shipment {
    tree: Digest,
    files: usize,
    blobs: BTreeMap<Digest, Blob>,
}

enum Blob {
    File { path: PathBuf, length: u64 },
    Manifest(Vec<u8>),
}

/// Shows how much of an archive was written, before its compression.
struct WithProgress<W> {
    to: W,
    done: u64,
    all: u64,
    progress: Progress,
}

impl Shipment {
    pub(super) fn of(
        files: BTreeMap<String, SlugFile>,
        spec: Option<&Resolved>,
        known: &KnownHashes,
    ) -> Result<Shipment, Failure> {
        if files.len() > UPLOAD_FILES_MAX {
            let count = files.len();
            return Err(Failure::usage(format!(
                "the app has {count} files, and the limit is {UPLOAD_FILES_MAX}: name some in .regrowignore"
            )));
        }
        let mut tree = Tree::default();
        let mut blobs = BTreeMap::new();
        let mut hashes = hash_all(&files, known);
        for (name, file) in files {
            let entry = match file {
                SlugFile::Link(target) => TreeEntry::Link(target),
                SlugFile::OnNode(entry) => entry,
                SlugFile::File { path, is_executable } => {
                    let hashed = hashes.remove(&name).expect("each file was hashed");
                    let (content, length) =
                        hashed.map_err(|error| Failure::failed(format!("cannot ship {name}: {error}")))?;
                    blobs.insert(content, Blob::File { path, length });
                    TreeEntry::File { content, executable: is_executable }
                }
            };
            tree.entries.insert(name, entry);
        }
        if let Some(spec) = spec {
            remove_unused(spec, &mut tree);
            blobs = tree.contents().filter_map(|content| blobs.remove_entry(&content)).collect();
        }
        let manifest = Manifest::of(&tree);
        blobs.extend(manifest.blobs.into_iter().map(|(digest, json)| (digest, Blob::Manifest(json))));
        Ok(Shipment { tree: manifest.id, files: tree.entries.len(), blobs })
    }

    /// Returns the id of the tree. The node asks for the index, then for pages, then for files.
    pub(super) async fn send(mut self, client: &Client, app: &Name) -> Result<Digest, Failure> {
        let all = self.blobs.values().map(Blob::length).sum();
        let mut sent = 0;
        loop {
            let missing: Vec<Digest> = client.post(&format!("/api/apps/{app}/missing"), &self.tree).await?;
            if missing.is_empty() {
                say(format!("Sent {} of {} in {}.", size(sent), size(all), counted(self.files, "file")));
                return Ok(self.tree);
            }
            let batch: Option<Vec<_>> = missing.iter().map(|digest| self.blobs.remove_entry(digest)).collect();
            let batch = batch
                .ok_or_else(|| Failure::failed("the node has lost files that were sent: run `regrow deploy` again"))?;
            let bytes = batch.iter().map(|(_, blob)| blob.length()).sum();
            if bytes > ANNOUNCED_BYTES {
                say(format!("Sending {}.", size(bytes)));
            }
            let archive = pipe::stream(move |to| {
                Compression::Zstd
                    .write(to, |to| write(&batch, WithProgress { to, done: 0, all: bytes, progress: Progress::new() }))
            });
            client.upload(&format!("/api/apps/{app}/files"), archive).await?;
            sent += bytes;
        }
    }

    /// The same for the node that this runs on. Blocks.
    #[cfg(feature = "agent")]
    pub(super) fn store(mut self, to: &crate::client::blobs::Blobs) -> io::Result<Digest> {
        loop {
            let batch: Option<Vec<_>> =
                to.missing(self.tree)?.iter().map(|blob| self.blobs.remove_entry(blob)).collect();
            let batch = batch.ok_or_else(|| io::Error::other("some were removed meanwhile"))?;
            if batch.is_empty() {
                return Ok(self.tree);
            }
            let (reader, writer) = io::pipe()?;
            let writing = thread::spawn(move || write(&batch, writer));
            to.receive(reader)?;
            writing.join().expect("writing does not panic")?;
        }
    }
}

impl<W: Write> Write for WithProgress<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.to.write(bytes)?;
        self.done += count as u64;
        self.progress.at(self.done, self.all, &size(self.done));
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

impl Blob {
    fn length(&self) -> u64 {
        match self {
            Blob::File { length, .. } => *length,
            Blob::Manifest(json) => json.len() as u64,
        }
    }
}

/// The digest and length of each regular file. On all cores, because this is most of the command's work when little has changed.
fn hash_all(files: &BTreeMap<String, SlugFile>, known: &KnownHashes) -> BTreeMap<String, io::Result<(Digest, u64)>> {
    let queue = Mutex::new(files.iter().filter_map(|(name, file)| match file {
        SlugFile::File { path, .. } => Some((name, path)),
        SlugFile::Link(_) | SlugFile::OnNode(_) => None,
    }));
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || std::iter::from_fn(next).map(|(name, path)| (name.clone(), known.hash(path))).collect::<Vec<_>>();
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("hashing does not panic")).collect()
    })
}

fn write(batch: &[(Digest, Blob)], to: impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(to);
    for (digest, blob) in batch {
        match blob {
            Blob::File { path, length } => append(&mut archive, *digest, *length, File::open(path)?)?,
            Blob::Manifest(json) => append(&mut archive, *digest, blob.length(), &json[..])?,
        }
    }
    archive.finish()
}
