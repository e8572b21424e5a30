//! Saved sets: files that can be installed without rendering anything.

use super::cannot;
use crate::durable;
use crate::error::{error, io_error};
use regrow_model::action::File;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Digest, limits};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// Sets kept for one template, beside those that are in place and loaded: enough to look at what went before.
const SETS_KEPT: usize = 4;

/// One kept set.
#[derive(Debug)]
pub(super) struct SavedSet {
    folder: PathBuf,
    pub(super) digest: Digest,
    pub(super) members: Vec<Member>,
}

/// A member of a set, as its manifest has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Member {
    /// Where it goes.
    pub(super) destination: PathBuf,
    /// Its permission bits.
    pub(super) mode: u32,
    /// They are for a new file only. Older manifests do not say so: see [`Member::keeps_mode`].
    #[serde(default)]
    pub(super) keeps_mode: Option<bool>,
    /// Its owner, as `user` or `user:group`; `None` is that of the file that is there.
    pub(super) owner: Option<String>,
    /// Of its content: a kept file that was changed by hand is not put in place.
    pub(super) content: Digest,
    /// The placeholders for secrets in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) secrets: Vec<regrow_model::secret::Placeholder>,
    /// Its file type. Only a backup from before Regrow can be anything but a file.
    #[serde(default, skip_serializing_if = "Shape::is_file")]
    pub(super) shape: Shape,
}

/// The type of the entry at a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Shape {
    /// A file.
    #[default]
    File,
    /// A symbolic link to this path.
    Link(PathBuf),
    /// Nothing.
    Nothing,
}

impl Member {
    /// Whether a file that is there keeps its mode. In older manifests the default stands for none that was named.
    pub(super) fn keeps_mode(&self) -> bool {
        self.keeps_mode.unwrap_or(self.mode == 0o644 && self.owner.is_none())
    }
}

impl Shape {
    fn is_file(&self) -> bool {
        *self == Shape::File
    }
}

/// Which sets are in use.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Marks {
    /// The set that is in place.
    pub(super) placed: Option<Digest>,
    /// The last set that the reading program took.
    pub(super) loaded: Option<Digest>,
    /// Sets of what was there before Regrow put its files in their places, the oldest first.
    #[serde(default)]
    pub(super) before: Vec<Digest>,
}

impl SavedSet {
    /// Keeps a set: durable and complete when this returns.
    pub(super) fn keep(template: &Path, digest: Digest, files: &[File]) -> Result<SavedSet, WorldError> {
        let folder = sets(template).join(digest.to_string());
        if let Some(kept) = SavedSet::find(template, digest).filter(|kept| kept.contents().is_ok()) {
            // Newest again, for [`prune`].
            let _ = fs::File::open(&folder).and_then(|folder| folder.set_modified(SystemTime::now()));
            return Ok(kept);
        }
        SavedSet::keep_other(template, digest, |folder| SavedSet::write(folder, files))
    }

    /// Keeps what a caller writes into a folder of its own: durable and complete when this returns.
    pub(super) fn keep_other(
        template: &Path,
        digest: Digest,
        write: impl FnOnce(&Path) -> Result<Vec<Member>, WorldError>,
    ) -> Result<SavedSet, WorldError> {
        let folder = sets(template).join(digest.to_string());
        let coming = sets(template).join(format!("{digest}.new"));
        let _ = fs::remove_dir_all(&coming);
        durable::create_folder(&coming).map_err(cannot("create", &coming))?;
        let written = write(&coming).and_then(|members| {
            let manifest = coming.join(MANIFEST);
            durable::write_json(&manifest, &(digest, &members)).map_err(cannot("write", &manifest))?;
            let _ = fs::remove_dir_all(&folder);
            fs::rename(&coming, &folder)
                .and_then(|()| regrow_sys::file::sync_folder_of(&folder))
                .map_err(cannot("keep", &folder))?;
            Ok(members)
        });
        if written.is_err() {
            let _ = fs::remove_dir_all(&coming);
        }
        written.map(|members| SavedSet { folder, digest, members })
    }

    fn write(folder: &Path, files: &[File]) -> Result<Vec<Member>, WorldError> {
        let mut members = Vec::with_capacity(files.len());
        for (number, file) in files.iter().enumerate() {
            let path = folder.join(number.to_string());
            let content = file.content.as_bytes();
            durable::create_private(&path)
                .and_then(|mut kept| kept.write_all(content).and_then(|()| kept.sync_all()))
                .map_err(cannot("write", &path))?;
            members.push(Member {
                destination: PathBuf::from(&file.destination),
                mode: file.mode,
                keeps_mode: Some(file.keeps_mode),
                owner: file.owner.clone(),
                content: Digest::of([content]),
                secrets: file.secrets.clone(),
                shape: Shape::File,
            });
        }
        Ok(members)
    }

    /// A set that was kept before.
    pub(super) fn find(template: &Path, digest: Digest) -> Option<SavedSet> {
        let folder = sets(template).join(digest.to_string());
        let (kept, members): (Digest, Vec<Member>) = durable::read_json(&folder.join(MANIFEST))?;
        (kept == digest).then_some(SavedSet { folder, digest, members })
    }

    /// Every member's content, in order.
    pub(super) fn contents(&self) -> Result<Vec<Arc<str>>, WorldError> {
        (0..self.members.len()).map(|number| self.content(number)).collect()
    }

    /// One member's content as text.
    fn content(&self, number: usize) -> Result<Arc<str>, WorldError> {
        let bytes = self.bytes(number)?;
        Ok(String::from_utf8(bytes)
            .unwrap_or_else(|other| String::from_utf8_lossy(other.as_bytes()).into_owned())
            .into())
    }

    /// One member's content, just as it was kept.
    pub(super) fn bytes(&self, number: usize) -> Result<Vec<u8>, WorldError> {
        let path = self.folder.join(number.to_string());
        let mut bytes = Vec::new();
        let read = |bytes: &mut Vec<u8>| -> io::Result<usize> {
            fs::File::open(&path)?.take(limits::RENDERED_BYTES_MAX as u64).read_to_end(bytes)
        };
        read(&mut bytes).map_err(|source| io_error(format!("cannot read {}", path.display()), &source))?;
        if self.members.get(number).map(|member| member.content) != Some(Digest::of([bytes.as_slice()])) {
            let text = format!("{} was changed after it was saved", path.display());
            return Err(error(WorldErrorKind::Other, text));
        }
        Ok(bytes)
    }

    /// Where it is kept.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }
}

/// Changes the marks of a template.
pub(super) fn mark(template: &Path, change: impl FnOnce(&mut Marks)) -> Result<(), WorldError> {
    let path = template.join("marks.json");
    let mut marks: Marks = durable::read_json(&path).unwrap_or_default();
    change(&mut marks);
    durable::create_folder(template).map_err(cannot("create", template))?;
    durable::write_json(&path, &marks).map_err(cannot("write", &path))
}

/// The marks of a template: which of its sets are in use.
pub(super) fn marks(template: &Path) -> Marks {
    durable::read_json(&template.join("marks.json")).unwrap_or_default()
}

/// Removes the oldest sets, except those in use and `last_good`. A removal that fails is retried the next time.
pub(super) fn prune(template: &Path, last_good: Option<Digest>) {
    let marks = marks(template);
    let used = [marks.placed, marks.loaded, last_good].into_iter().flatten().chain(marks.before);
    let used: Vec<String> = used.map(|digest| digest.to_string()).collect();
    let entries = fs::read_dir(sets(template)).into_iter().flatten().flatten();
    let mut idle: Vec<(SystemTime, PathBuf)> = entries
        .filter(|entry| !used.iter().any(|name| entry.file_name() == name.as_str()))
        .filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())))
        .collect();
    idle.sort();
    idle.iter().rev().skip(SETS_KEPT).for_each(|(_, folder)| {
        let _ = fs::remove_dir_all(folder);
    });
}

const MANIFEST: &str = "manifest.json";

fn sets(template: &Path) -> PathBuf {
    template.join("sets")
}
