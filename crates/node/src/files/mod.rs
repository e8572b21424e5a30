//! Sets of files: staged, checked, kept, and put in place as a whole.
//!
//! ```text
//! DATA/templates/<name>/
//!   staged/<digest>/…      what a check command sees; gone when the check is over
//!   sets/<digest>/         a kept set: manifest.json and one file a member, named 0, 1 …
//!   marks.json             which set is in place, and which was the last one loaded: these are never let go
//!   journal.json           a swap is under way: the set that is coming
//!   replaced-N             a copy of a file whose content is being replaced
//! ```
//!
//! Kept sets have placeholders for their secrets. A set with secrets is staged in memory.
//!
//! Guarantees: a destination holds its old or its new content, never part of one; a set that fails anywhere before the
//! swap has touched no destination; a swap that a crash cut short is completed by the next [`Files::open`].
//! A destination that is a symbolic link is replaced by the file itself. What was there before the first set is a kept
//! set, too, and never let go. Files that are mounts of their own are written in place: there a reader may see a part.

mod before;
mod kept;
mod stage;
mod swap;

pub use swap::resemble;

use crate::error::{error, failed, io_error};
use crate::exec::{self, Exec, Leftovers};
use crate::release::Release;
use crate::secrets::{MemoryFolder, SecretReader};
use kept::SavedSet;
use regrow_model::action::File;
use regrow_model::observed::{Stage, WorldError, WorldErrorKind};
use regrow_model::{Digest, Name, Outcome};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Longest that a check command may take: it reads files and says yes or no.
const CHECK_TIME_MAX: Duration = Duration::from_secs(60);

/// The templates' files of one node.
#[derive(Clone, Debug)]
pub struct Files {
    folder: Arc<Path>,
    secrets: SecretReader,
    memory: MemoryFolder,
}

impl Files {
    /// Completes every swap that a crash cut short.
    pub fn open(data: &Path, secrets: SecretReader) -> Files {
        let files = Files { folder: data.join("templates").into(), secrets, memory: MemoryFolder::of(data) };
        for entry in std::fs::read_dir(&files.folder).into_iter().flatten().flatten() {
            if let Err(error) = swap::complete(&entry.path(), &files.secrets) {
                // The agent has other work too; the runtime does the install again, whose outcome it never had.
                tracing::warn!(template = ?entry.file_name(), %error, "cannot complete the swap that a crash cut short");
            }
        }
        files
    }

    fn of(&self, template: &Name) -> PathBuf {
        self.folder.join(template.as_str())
    }

    /// Stages, checks, keeps and swaps in a set.
    pub async fn install(
        &self,
        template: &Name,
        digest: Digest,
        files: &[File],
        last_good: Option<Digest>,
        check: &[String],
        directory: &str,
    ) -> Outcome {
        match self.try_install(template, digest, files, last_good, check, directory).await {
            Ok(None) => Outcome::Installed,
            Ok(Some(before)) => {
                Outcome::Replaced { before: before.digest, folder: before.folder().display().to_string() }
            }
            Err((stage, error)) => {
                let secrets = files.iter().flat_map(|file| &file.secrets).map(|it| it.secret.clone()).collect();
                failed(
                    stage,
                    WorldError {
                        text: self.secrets.masked(error.text, secrets, Release::around(directory)).await,
                        ..error
                    },
                )
            }
        }
    }

    async fn try_install(
        &self,
        template: &Name,
        digest: Digest,
        files: &[File],
        last_good: Option<Digest>,
        check: &[String],
        directory: &str,
    ) -> Result<Option<SavedSet>, (Stage, WorldError)> {
        let write = |error| (Stage::Write, error);
        let folder = self.of(template);
        if !check.is_empty() {
            let (this, name, files) = (self.clone(), template.clone(), files.to_vec());
            let staged =
                crate::blocking(move || this.stage(&name, digest, &files)).await.map_err(write)?.map_err(write)?;
            judge(&staged, check, directory).await.map_err(|error| (Stage::Check, error))?;
        }
        let (files, secrets) = (files.to_vec(), self.secrets.clone());
        crate::blocking(move || -> Result<Option<SavedSet>, WorldError> {
            let before = before::keep(&folder, &secrets.fill_files(&files)?)?.map(|kept| kept.digest);
            let kept = SavedSet::keep(&folder, digest, &files)?;
            if let Some(before) = before {
                kept::mark(&folder, |marks| {
                    marks.before.retain(|known| *known != before);
                    marks.before.push(before);
                })?;
            }
            swap::swap(&folder, &kept, &secrets)?;
            kept::mark(&folder, |marks| marks.placed = Some(digest))?;
            kept::prune(&folder, last_good);
            // Said again until a set is loaded: an outcome can be lost.
            let marks = kept::marks(&folder);
            let first = marks.before.first().filter(|_| marks.loaded.is_none()).copied();
            Ok(before.or(first).and_then(|before| SavedSet::find(&folder, before)))
        })
        .await
        .map_err(write)?
        .map_err(write)
    }

    fn stage(&self, template: &Name, digest: Digest, files: &[File]) -> Result<stage::Staged, WorldError> {
        let has_secrets = files.iter().any(|file| !file.secrets.is_empty());
        let folder = if has_secrets { self.memory.create(template.as_str(), 0o700)? } else { self.of(template) };
        stage::Staged::new(&folder, digest, &self.secrets.fill_files(files)?)
    }

    /// An error without the secrets of a kept set: programs quote the line that they do not understand.
    pub async fn masked(&self, template: &Name, digest: Digest, directory: &str, error: WorldError) -> WorldError {
        let members = SavedSet::find(&self.of(template), digest).into_iter().flat_map(|kept| kept.members);
        let secrets = members.flat_map(|member| member.secrets).map(|it| it.secret).collect();
        WorldError { text: self.secrets.masked(error.text, secrets, Release::around(directory)).await, ..error }
    }

    /// Puts a kept set back in place.
    pub async fn restore(&self, template: &Name, digest: Digest) -> Result<(), WorldError> {
        let (folder, name, secrets) = (self.of(template), template.clone(), self.secrets.clone());
        crate::blocking(move || {
            let kept = SavedSet::find(&folder, digest).ok_or_else(|| {
                let text = format!("cannot restore {name}: set {} is not kept on this node", digest.short());
                error(WorldErrorKind::NotFound, text)
            })?;
            let marks = kept::marks(&folder);
            swap::swap(&folder, &kept, &secrets)?;
            kept::mark(&folder, |marks| marks.placed = Some(digest))?;
            // Where only the set that goes has a file, what was there before it returns.
            let goes = marks.placed.and_then(|placed| SavedSet::find(&folder, placed)).map(|kept| kept.members);
            let left = |member: &kept::Member| {
                let is_at = |other: &kept::Member| other.destination == member.destination;
                goes.iter().flatten().any(is_at) && !kept.members.iter().any(is_at)
            };
            for before in marks.before.iter().filter_map(|before| SavedSet::find(&folder, *before)) {
                swap::put_back(&folder, &before, &secrets, left)?;
            }
            Ok(())
        })
        .await?
    }

    /// Notes that the reading program has taken a set: it is kept until another was taken.
    pub(crate) async fn loaded(&self, template: &Name, digest: Digest) -> Result<(), WorldError> {
        let folder = self.of(template);
        crate::blocking(move || kept::mark(&folder, |marks| marks.loaded = Some(digest))).await?
    }

    /// The set that is in place, with its contents in the order of its files.
    pub(crate) fn placed_set(&self, template: &Name) -> Option<(Digest, Vec<Arc<str>>)> {
        let digest = kept::marks(&self.of(template)).placed?;
        Some((digest, self.kept_set(template, &digest)?))
    }

    /// The contents of a kept set, in the order of its files.
    pub(crate) fn kept_set(&self, template: &Name, digest: &Digest) -> Option<Vec<Arc<str>>> {
        SavedSet::find(&self.of(template), *digest)?.contents().ok()
    }
}

/// Runs a check command over staged files.
async fn judge(staged: &stage::Staged, check: &[String], directory: &str) -> Result<(), WorldError> {
    let command: Vec<String> = check.iter().map(|word| staged.fill(word)).collect();
    let exec =
        Exec { command: &command, directory, environment: &[], timeout: CHECK_TIME_MAX, leftovers: Leftovers::Kill };
    let ran = exec::run(exec).await?;
    if ran.status.success() {
        return Ok(());
    }
    let text = format!("`{}` refused the files: it {}", exec::shown(&command), ran.says());
    Err(error(WorldErrorKind::Refused, text))
}

fn cannot(verb: &str, path: &Path) -> impl Fn(std::io::Error) -> WorldError {
    let what = format!("cannot {verb} {}", path.display());
    move |source| io_error(&what, &source)
}
