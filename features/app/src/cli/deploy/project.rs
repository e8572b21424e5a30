//! Gathers the facts by which `decide::project` tells projects apart, and asks before one takes over the app of another.

use super::app_folder::AppFolder;
use crate::cli::git;
use crate::decide::project::{Candidate, Domains, Mismatch};
use crate::wire::Origin;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Code, Failure, plain, say};
use regrow_model::app::Project;
use regrow_model::{Digest, Name};
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Names that are recorded of a folder.
const ENTRIES_MAX: usize = 12;
/// The beginnings of names that say nothing about a project.
const USUAL_ENTRIES: [&str; 8] =
    [".", "Procfile", "Dockerfile", "README", "LICENSE", "regrow.", "compose.", "docker-compose."];
/// Two folders are compared by about this many files.
const FILES_COMPARED: usize = 200;
/// Fewest digits of a commit in the default subject of a release.
const DIGITS_MIN: usize = 7;

/// `sources`: the paths in the folder that are shipped.
pub(super) fn describe(folder: &AppFolder<'_>, sources: &[PathBuf], env_file: Option<&Path>) -> Project {
    let names = sources.iter().filter_map(|path| path.iter().next()?.to_str());
    let names: BTreeSet<&str> =
        names.filter(|name| !USUAL_ENTRIES.iter().any(|usual| name.starts_with(usual))).collect();
    Project {
        entries: names.into_iter().take(ENTRIES_MAX).map(str::to_owned).collect(),
        compose_name: folder.compose_name(env_file),
        ..locate(&folder.path)
    }
}

/// The place of a folder: on this machine, and in its repository.
pub(crate) fn locate(folder: &Path) -> Project {
    Project {
        host: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        folder: folder.display().to_string(),
        repository: git::repository(folder),
        ..Project::default()
    }
}

/// Compares a folder with the origin of the running app.
pub(super) fn check(
    folder: &AppFolder<'_>,
    sources: &[PathBuf],
    project: &Project,
    origin: &Origin,
    domains: Domains,
) -> Result<(), Mismatch> {
    let known = origin.project.as_ref();
    let repository = known.and_then(|known| known.repository.as_ref());
    let mut commits: Vec<&str> = origin.subjects.iter().filter_map(|subject| commit_in(subject)).collect();
    if let Some(head) = repository.and_then(|known| known.head.as_ref()) {
        commits = vec![head.as_str()];
    }
    let other_folder = known.filter(|known| known.host == project.host && known.folder != project.folder);
    let candidate = Candidate {
        project: project.clone(),
        has_derived_name: folder.has_derived_name(),
        history: git::history(&folder.path, &commits),
        domains,
        has_known_prefix: repository.is_some_and(|known| git::has_folder(&folder.path, &known.prefix)),
        differs_from_known_folder: other_folder
            .is_some_and(|known| mostly_differs(&folder.path, Path::new(&known.folder), sources)),
    };
    let result = candidate.check(known);
    tracing::debug!("compared {candidate:?} with {known:?}: {result:?}");
    result
}

/// Errors: the user has not confirmed, or cannot be asked.
pub(super) fn confirm_takeover(
    app: &Name,
    origin: &Origin,
    mismatch: &Mismatch,
    is_dry_run: bool,
) -> Result<(), Failure> {
    let place = origin.project.as_ref().map(|known| format!(", from {} on {},", known.folder, known.host));
    let noun = if origin.is_removed { "removed app" } else { "app" };
    let finding =
        plain(&format!("the {noun} {app}{} seems to be another project: {mismatch}", place.unwrap_or_default()));
    let advice = "to run both, give this one another name with `--name`, or with `app` in regrow.yaml";
    if can_ask() && !is_dry_run {
        say(format!("warning: {finding}\n  {advice}"));
        return confirm(&format!("Replace {app} with this folder, which then gets its variables and data?"));
    }
    Err(Failure::new(Code::Refused, format!("{finding}; nothing was changed")).with_hint(format!(
        "{advice}\n  \
             to replace {app} and keep its variables and data, add `--take-over` once"
    )))
}

/// `3f9a1c0` for the subject `3f9a1c0 Fix the cart`.
fn commit_in(subject: &str) -> Option<&str> {
    let (digits, _) = subject.split_once(' ')?;
    (digits.len() >= DIGITS_MIN && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(digits)
}

/// `.env` counts too: it may be all that differs between two sites from one Compose file.
fn mostly_differs(ours: &Path, theirs: &Path, sources: &[PathBuf]) -> bool {
    if theirs.read_dir().is_err() {
        return false;
    }
    let sample = sources.iter().step_by(sources.len() / FILES_COMPARED + 1).map(PathBuf::as_path);
    let files: Vec<&Path> = sample.chain([Path::new(".env")]).filter(|path| ours.join(path).is_file()).collect();
    let different = files.iter().filter(|path| digest(&ours.join(path)) != digest(&theirs.join(path))).count();
    2 * different >= files.len()
}

fn digest(path: &Path) -> Option<Digest> {
    let length = path.metadata().ok().filter(|file| file.is_file())?.len();
    Digest::copy(File::open(path).ok()?, length, io::sink()).ok()
}
