//! Keeps the older commits of a deploy in records of their own.
//!
//! Each step of a rollout writes the deploy's state, and the store keeps each version for a while. With the whole
//! history in the state, the hundredth release would write ten times as much as the first.

use super::deploy::Deploy;
use regrow_model::app::{AppState, ArchivedCommit, Commit};
use regrow_model::key::{Change, Record};
use regrow_model::{Digest, Key};
use std::collections::BTreeMap;

/// So many of the newest commits always stay in the state.
const RECENT_COMMITS: usize = 3;

impl<'a> Deploy<'a> {
    /// All commits of the history, the oldest first.
    pub fn history(self) -> impl DoubleEndedIterator<Item = &'a Commit> {
        let mut older: Vec<&ArchivedCommit> = self.archived().map(|(_, archived)| archived).collect();
        older.sort_by_key(|archived| archived.number);
        older.into_iter().map(|archived| &archived.commit).chain(&self.state.commits)
    }

    /// The state with all commits of the history.
    pub(super) fn whole_state(self) -> AppState {
        AppState { commits: self.history().cloned().collect(), ..self.state.clone() }
    }

    pub(super) fn archived(self) -> impl Iterator<Item = (Digest, &'a ArchivedCommit)> {
        self.view.archived_commits.get(self.name).into_iter().flatten().map(|(id, archived)| (*id, &**archived))
    }
}

/// Takes the older commits out of a whole state, and returns the changes of their records.
pub(super) fn split_off(deploy: Deploy<'_>, state: &mut AppState) -> Vec<Change> {
    let count = settled_count(state);
    let mut stored: BTreeMap<Digest, &ArchivedCommit> = deploy.archived().collect();
    let mut changes = Vec::new();
    let mut number = 0;
    for commit in state.commits.drain(..count) {
        let id = Digest::of_json(&commit.info.id);
        let before = stored.remove(&id);
        number = before.map_or(0, |before| before.number).max(number + 1);
        let archived = ArchivedCommit { number, commit };
        if before != Some(&archived) {
            changes.push(Change::Put(Record::Commit(deploy.name.clone(), id, Box::new(archived))));
        }
    }
    changes.extend(stored.into_keys().map(|id| Change::Delete(Key::Commit(deploy.name.clone(), id))));
    changes
}

/// The number of commits before the first one that is recent or still in use.
fn settled_count(state: &AppState) -> usize {
    let named = [
        state.head.as_ref(),
        state.current.as_ref().map(|current| &current.commit),
        state.rollout.as_ref().map(|rollout| &rollout.commit),
    ];
    let is_in_use =
        |commit: &Commit| commit.verdict.is_pending() || commit.unreported || named.contains(&Some(&commit.info.id));
    let older = state.commits.len().saturating_sub(RECENT_COMMITS);
    state.commits[..older].iter().position(is_in_use).unwrap_or(older)
}
