//! Queries to the git repository that an app's folder is in. A missing git counts as no repository.

use crate::decide::project::{History, remote_name};
use regrow_model::Time;
use regrow_model::app::{ReleaseId, Repository};
use std::path::Path;
use std::process::Command;

/// The output of a command that succeeds.
pub(super) fn output(folder: &Path, words: &[&str]) -> Option<String> {
    tracing::debug!("running git {} in {}", words.join(" "), folder.display());
    // A partial clone would ask its server for each commit that it lacks.
    let output = Command::new("git").args(words).env("GIT_NO_LAZY_FETCH", "1").current_dir(folder).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

pub(super) fn repository(folder: &Path) -> Option<Repository> {
    let prefix = output(folder, &["rev-parse", "--show-prefix"])?;
    // An ignored folder, such as that of a build, is no part of the repository around it.
    if !prefix.is_empty() && output(folder, &["check-ignore", "--quiet", "."]).is_some() {
        return None;
    }
    let commit = |words: &[&str]| ReleaseId::try_from(output(folder, words)?).ok();
    let root = commit(&["rev-list", "--max-parents=0", "--first-parent", "HEAD", "--"]).filter(|_| is_complete(folder));
    let last = output(folder, &["log", "-1", "--no-show-signature", "--format=%H %ct"]).unwrap_or_default();
    let (head, seconds) = last.split_once(' ').unwrap_or_default();
    let committed_at = seconds.parse().ok().map(|seconds: u64| Time(seconds.saturating_mul(1_000)));
    Some(Repository {
        remote: remote(folder),
        root,
        head: ReleaseId::try_from(head.to_owned()).ok(),
        committed_at,
        prefix,
    })
}

/// `commits`: ids or their first digits.
pub(super) fn history(folder: &Path, commits: &[&str]) -> History {
    let has = |id: &&str| output(folder, &["rev-parse", "--verify", "--quiet", &format!("{id}^{{commit}}")]).is_some();
    if commits.iter().any(has) {
        History::Shared
    } else if !commits.is_empty() && is_complete(folder) {
        History::Separate
    } else {
        History::Unknown
    }
}

/// The committed files in a folder that `.gitignore` names.
pub(super) fn committed_but_ignored(folder: &Path) -> Vec<String> {
    let listed = output(folder, &["ls-files", "-z", "--cached", "--ignored", "--exclude-standard"]).unwrap_or_default();
    listed.split_terminator('\0').map(str::to_owned).collect()
}

/// Whether the working tree has a folder, given from its top.
pub(super) fn has_folder(folder: &Path, prefix: &str) -> bool {
    output(folder, &["rev-parse", "--show-toplevel"]).is_some_and(|top| Path::new(&top).join(prefix).is_dir())
}

fn is_complete(folder: &Path) -> bool {
    output(folder, &["rev-parse", "--is-shallow-repository"]).is_some_and(|answer| answer == "false")
}

/// A clone of a checkout on this machine has the remote of that checkout.
fn remote(folder: &Path) -> Option<String> {
    let url = remote_url(folder)?;
    let source = Path::new(url.trim_start_matches("file://").trim_end_matches("/.git"));
    if source.is_absolute() && source.join(".git").exists() {
        return remote_url(source).as_deref().map(remote_name);
    }
    Some(remote_name(&url))
}

fn remote_url(folder: &Path) -> Option<String> {
    let remotes = output(folder, &["remote"])?;
    let name = remotes.lines().find(|name| *name == "origin").or(remotes.lines().next())?;
    output(folder, &["remote", "get-url", "--", name])
}

/// The name for the history. Empty: the agent takes that of the caller.
pub(super) fn author(folder: &Path) -> String {
    output(folder, &["config", "user.name"]).or(std::env::var("USER").ok()).unwrap_or_default()
}
