//! The folder with the written files of one slot. All functions block.
//!
//! | in `DATA/container-files/INSTANCE` | |
//! |---|---|
//! | `note.json` | a [`Note`] |
//! | `waiting.tar` | the files for the next container |
//! | `lent.tar`, `lent.json` | the same after they went into a volume, for a rollback |
//! | `left-TIME.tar` | files that no container could take |
//! | `work/` | archives that are being read or written |

use crate::clock::now;
use crate::durable;
use regrow_model::Time;
use regrow_sys::file::if_exists;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

const NOTE: &str = "note.json";
const WAITING: &str = "waiting.tar";
const LENT: &str = "lent.tar";
const LENT_NOTE: &str = "lent.json";
const LEFT: &str = "left-";
const LEFT_MAX: usize = 3;
const LENT_AGE_MAX: Duration = Duration::from_hours(7 * 24);

#[derive(Clone)]
pub(super) struct Shelf(PathBuf);

/// What is known of the files of one slot.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Note {
    /// Since when its container has served. Earlier files are those of its start.
    pub(super) serving_since: Option<Time>,
    /// The image of the container that has written `paths`.
    pub(super) image: String,
    pub(super) paths: WrittenPaths,
}

/// Absolute paths in a container.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WrittenPaths {
    /// Folders that the image does not have.
    pub folders: BTreeSet<String>,
    /// Files outside of those.
    pub files: BTreeSet<String>,
}

impl WrittenPaths {
    /// Whether a path is one of them, or lies in one.
    pub fn cover(&self, path: &Path) -> bool {
        let is_named = |path: &str| self.folders.contains(path) || self.files.contains(path);
        path.ancestors().any(|above| is_named(&above.to_string_lossy()))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Path> {
        self.folders.iter().chain(&self.files).map(Path::new)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.folders.is_empty() && self.files.is_empty()
    }
}

impl Shelf {
    pub(super) fn at(folder: PathBuf) -> Shelf {
        Shelf(folder)
    }

    pub(super) fn note(&self) -> Note {
        durable::read_json(&self.0.join(NOTE)).unwrap_or_default()
    }

    pub(super) fn write_note(&self, note: &Note) -> io::Result<()> {
        durable::create_folder(&self.0)?;
        durable::write_json(&self.0.join(NOTE), note)
    }

    pub(super) fn remove_note(&self) -> io::Result<()> {
        durable::remove(&self.0.join(NOTE))
    }

    pub(super) fn waiting(&self) -> Option<PathBuf> {
        Some(self.0.join(WAITING)).filter(|archive| archive.exists())
    }

    /// An empty folder, in place of the last one.
    pub(super) fn new_work_folder(&self) -> io::Result<PathBuf> {
        self.remove_work_folder()?;
        let folder = self.0.join("work");
        fs::create_dir(&folder).map(|()| folder)
    }

    pub(super) fn remove_work_folder(&self) -> io::Result<()> {
        if_exists(fs::remove_dir_all(self.0.join("work"))).map(drop)
    }

    /// Makes a finished archive wait for the next container. Returns its new path.
    pub(super) fn put(&self, archive: &Path, note: &Note) -> io::Result<PathBuf> {
        self.leave()?;
        // Without the note, no container would get the archive.
        self.write_note(note)?;
        let waiting = self.0.join(WAITING);
        fs::rename(archive, &waiting)?;
        regrow_sys::file::sync_folder_of(&waiting).map(|()| waiting)
    }

    /// A container has started with all waiting files in its own layer.
    pub(super) fn take(&self) -> io::Result<()> {
        self.write_note(&Note { serving_since: None, ..self.note() })?;
        durable::remove(&self.0.join(WAITING))
    }

    /// Waiting files have gone into a volume. Returns the new path of their archive.
    pub(super) fn lend(&self) -> io::Result<PathBuf> {
        let lent = self.0.join(LENT);
        fs::rename(self.0.join(WAITING), &lent)?;
        fs::rename(self.0.join(NOTE), self.0.join(LENT_NOTE)).map(|()| lent)
    }

    /// Makes lent files wait again if the next container `fits` them, as after a rollback. Deletes them after a week.
    pub(super) fn take_back(&self, fits: impl Fn(&Note) -> bool) -> io::Result<()> {
        let (lent, lent_note) = (self.0.join(LENT), self.0.join(LENT_NOTE));
        let Some(note) = durable::read_json::<Note>(&lent_note) else { return Ok(()) };
        if self.waiting().is_none() && fits(&note) {
            self.put(&lent, &note)?;
        } else if lent.metadata()?.modified()?.elapsed().is_ok_and(|age| age < LENT_AGE_MAX) {
            return Ok(());
        }
        durable::remove(&lent_note)?;
        durable::remove(&lent)
    }

    /// No container gets the waiting files. Returns the new path of their archive.
    pub(super) fn leave(&self) -> io::Result<Option<PathBuf>> {
        let Some(waiting) = self.waiting() else { return Ok(None) };
        let left = self.0.join(format!("{LEFT}{}.tar", now().0));
        fs::rename(waiting, &left)?;
        let is_left = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().starts_with(LEFT);
        let all = BTreeSet::from_iter(fs::read_dir(&self.0)?.flatten().filter(is_left).map(|entry| entry.path()));
        all.iter().rev().skip(LEFT_MAX).try_for_each(fs::remove_file)?;
        Ok(Some(left))
    }

    /// Keeps only the archives that no container has taken.
    pub(super) fn close(&self) -> io::Result<()> {
        self.leave()?;
        [NOTE, LENT_NOTE, LENT].iter().try_for_each(|name| durable::remove(&self.0.join(name)))?;
        match fs::remove_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => removed,
        }
    }
}
