//! Files that a run leaves for people: those in the folder `REGROW_ARTEFACTS`, told as events of its log.
//!
//! **Guarantees.** Only regular files in that folder are read, never what a link points at. They are bounded in number and
//! together in bytes; what is not kept is said in the log, with the reason. A file with a secret in it, or in its name, is
//! not kept.

use super::Try;
use super::limits::{ARTEFACT_DEPTH_MAX, ARTEFACT_ENTRIES_MAX, ARTEFACT_PIECE_BYTES, ARTEFACTS_MAX, NAME_BYTES_MAX};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use regrow_model::run::{RunEvent, Stream};
use regrow_node::secrets::Mask;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The folder in a try's own.
const FOLDER: &str = "artefacts";

/// Why a file is not kept.
#[derive(Debug, thiserror::Error)]
enum ArtefactError {
    #[error("there is a secret in it")]
    Secret,
    #[error("it is no file")]
    NoFile,
    #[error("it belongs to another user")]
    OtherOwner,
    #[error("there are {room} bytes of room left of half of the job's `output_mib`")]
    TooLarge { room: u64 },
    #[error("{}", regrow_sys::error::reason(.0))]
    Unreadable(#[from] io::Error),
}

impl Try<'_> {
    /// Where the programs of the try may leave files.
    pub(super) fn artefacts(&self) -> PathBuf {
        self.folder.join(FOLDER)
    }

    /// Tells the files that were left.
    pub(super) async fn tell_artefacts(&self) {
        let root = self.artefacts();
        let mut room = u64::from(self.run.order.output_mib) << 19;
        let listed = regrow_node::blocking({
            let root = root.clone();
            move || names(&root)
        });
        let (names, more) = listed.await.unwrap_or_default();
        let owner = self.run.order.sandbox.as_ref().map(|sandbox| sandbox.user_id());
        for name in names {
            let (path, mask) = (root.join(&name), self.sink.mask());
            let has_secret = mask.is_in(name.as_bytes());
            let bytes = regrow_node::blocking(move || read(&path, owner, room, &mask)).await;
            let bytes = bytes.unwrap_or_else(|error| Err(io::Error::other(error.text).into()));
            match if has_secret { Err(ArtefactError::Secret) } else { bytes } {
                Ok(bytes) => {
                    room -= bytes.len() as u64;
                    self.tell_artefact(&name, &bytes).await;
                }
                Err(why) => self.not_kept(&format!("the artefact {name} is not kept: {why}")).await,
            }
        }
        if more {
            self.not_kept(&format!("not all artefacts are kept: the most are {ARTEFACTS_MAX}, with plain names")).await;
        }
    }

    async fn tell_artefact(&self, name: &str, bytes: &[u8]) {
        let mut at = 0;
        loop {
            let piece = &bytes[at..bytes.len().min(at + ARTEFACT_PIECE_BYTES)];
            let data = STANDARD.encode(piece);
            let (name, size) = (name.to_owned(), bytes.len() as u64);
            self.sink.send(self.sink.event(RunEvent::Artefact { name, size, at: at as u64, data })).await;
            at += piece.len();
            if at >= bytes.len() {
                return;
            }
        }
    }

    async fn not_kept(&self, why: &str) {
        self.sink.send(self.sink.text(Stream::Regrow, why)).await;
    }
}

/// The files under a folder by their paths in it, and whether there are more than are told.
fn names(root: &Path) -> (BTreeSet<String>, bool) {
    let (mut names, mut more, mut seen) = (BTreeSet::new(), false, 0);
    let mut folders = vec![(PathBuf::new(), 0)];
    while let Some((folder, depth)) = folders.pop() {
        for entry in std::fs::read_dir(root.join(&folder)).into_iter().flatten().flatten() {
            seen += 1;
            if seen > ARTEFACT_ENTRIES_MAX {
                return (names, true);
            }
            let path = folder.join(entry.file_name());
            let Ok(kind) = entry.file_type() else { continue };
            let name = path.to_str().filter(|name| name.len() <= NAME_BYTES_MAX && !name.contains(char::is_control));
            match name {
                _ if kind.is_dir() && depth < ARTEFACT_DEPTH_MAX => folders.push((path, depth + 1)),
                Some(name) if kind.is_file() && names.len() < ARTEFACTS_MAX => drop(names.insert(name.to_owned())),
                _ => more = true,
            }
        }
    }
    (names, more)
}

/// A regular file of so many bytes at most, without any of the secrets.
fn read(path: &Path, owner: Option<u32>, room: u64, mask: &Mask) -> Result<Vec<u8>, ArtefactError> {
    let flags = (rustix::fs::OFlags::NOFOLLOW | rustix::fs::OFlags::NONBLOCK).bits();
    let file = File::options().read(true).custom_flags(flags.cast_signed()).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(ArtefactError::NoFile);
    }
    // Another process of a sandboxed app can have replaced a folder by a link since the listing.
    if owner.is_some_and(|owner| owner != metadata.uid()) {
        return Err(ArtefactError::OtherOwner);
    }
    let mut bytes = Vec::new();
    file.take(room + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > room {
        return Err(ArtefactError::TooLarge { room });
    }
    if mask.is_in(&bytes) {
        return Err(ArtefactError::Secret);
    }
    Ok(bytes)
}
