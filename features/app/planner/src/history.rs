//! The commits of a deploy: which are queued, and which are skipped.

use super::deploy::Deploy;
use super::edit::Edit;
use crate::AppError;
use regrow_model::app::{AppState, Commit, CommitInfo, Current, ReleaseId, Verdict};
use regrow_model::limits::COMMITS_QUEUED_MAX;

/// Fewest digits that name a commit, as in git.
const DIGITS_MIN: usize = 4;

/// What a fetch has found.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fetched {
    /// The new commits along first parents, oldest first. The last one is the head. Empty if the head has not moved.
    pub commits: Vec<CommitInfo>,
    /// The first of them has the previous head as its first parent.
    pub continues: bool,
}

/// The commit whose release the leader should build now.
pub fn next_to_build(state: &AppState) -> Option<&ReleaseId> {
    let is_free = state.rollout.is_none() && state.back.is_none() && state.paused.is_none();
    queued(state).next().filter(|_| is_free)
}

pub(super) fn queued(state: &AppState) -> impl DoubleEndedIterator<Item = &ReleaseId> {
    state.commits.iter().filter(|commit| commit.verdict == Verdict::Queued).map(|commit| &commit.info.id)
}

/// Queues new commits. If they do not continue the old head, only the new head is applied: the ones before it may lack
/// what already runs, and applying them would remove it.
pub(super) fn add(edit: &mut Edit<'_>, fetched: &Fetched) {
    let Some((head, earlier)) = fetched.commits.split_last() else { return };
    let is_first = edit.state.head.replace(head.id.clone()).is_none();
    let is_bad = |state: &AppState, id| state.commit(id).is_some_and(|known| known.verdict.is_bad());
    for info in earlier {
        if !is_bad(&edit.state, &info.id) && (fetched.continues || edit.state.commit(&info.id).is_none()) {
            queue(edit, info);
        }
    }
    if !fetched.continues {
        skip_queued(edit, 0, &format!("the branch has jumped to {}", head.id));
    }
    // The first fetch after a change of the settings tries a bad head again: they may have been the cause.
    if is_first || !is_bad(&edit.state, &head.id) {
        queue(edit, head);
    }
    skip_queued(edit, COMMITS_QUEUED_MAX, &format!("more than {COMMITS_QUEUED_MAX} commits were waiting"));
}

/// Puts a commit at the end of the queue, unless it is being deployed.
pub(super) fn queue(edit: &mut Edit<'_>, info: &CommitInfo) {
    let known = edit.state.commit(&info.id);
    if known.is_some_and(|known| known.verdict == Verdict::Deploying) {
        return;
    }
    let commit = Commit {
        info: info.clone(),
        verdict: Verdict::Queued,
        reason: String::new(),
        at: edit.now,
        cause: edit.cause.clone(),
        release: known.and_then(|known| known.release),
        based_on: None,
        abandoned: false,
        unreported: edit.deploy.wanted.git().is_some_and(|git| git.status.is_some()) && info.amendment().is_none(),
    };
    edit.state.commits.retain(|commit| commit.info.id != info.id);
    edit.state.commits.push(commit);
}

/// Skips all queued commits but the newest `keep`.
pub(super) fn skip_queued(edit: &mut Edit<'_>, keep: usize, reason: &str) {
    for id in queued(&edit.state).rev().skip(keep).cloned().collect::<Vec<_>>() {
        edit.set_verdict(&id, Verdict::Skipped, reason);
    }
}

impl<'a> Deploy<'a> {
    /// The one commit of the history whose id begins with `digits`.
    ///
    /// Errors: `NoCommit`.
    pub fn find(self, digits: &str) -> Result<&'a Commit, AppError> {
        let lower = digits.to_ascii_lowercase();
        let mut found = self.history().filter(|commit| commit.info.id.as_str().starts_with(&lower));
        match (found.next(), found.next()) {
            (Some(commit), None) if digits.len() >= DIGITS_MIN => Ok(commit),
            _ => Err(AppError::NoCommit { deploy: self.name.clone(), digits: digits.to_owned() }),
        }
    }

    /// Where `regrow rollback` leads. Without `digits`: the last healthy commit before the one that runs.
    ///
    /// Errors: `NoCommit`, `NoEarlierCommit`, `NotKept`.
    pub fn back_to(self, digits: Option<&str>) -> Result<Current, AppError> {
        let none = || AppError::NoEarlierCommit(self.name.clone());
        let commit = match (digits, &self.state.current) {
            (Some(digits), _) => self.find(digits)?,
            (None, None) => return Err(none()),
            (None, Some(current)) if self.state.rollout.is_some() => return Ok(current.clone()),
            (None, Some(current)) => {
                let differs = |id| self.release(id).is_some_and(|release| *self.restored(release) != *self.current());
                let earlier = self.history().take_while(|commit| commit.info.id != current.commit);
                earlier
                    .filter(|commit| !commit.abandoned && commit.release.is_some_and(differs))
                    .last()
                    .ok_or_else(none)?
            }
        };
        let id = commit.info.id.clone();
        let release =
            commit.release.ok_or_else(|| AppError::NotKept { commit: id.clone(), verdict: commit.verdict })?;
        Ok(Current { commit: id, release })
    }
}
