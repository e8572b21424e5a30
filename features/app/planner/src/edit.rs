//! One transaction on a deploy: its next state, other records, and events.

use super::archive;
use super::deploy::Deploy;
use regrow_model::app::{AppState, Commit, Phase, Release, ReleaseId, Verdict};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::{COMMITS_KEPT, RELEASES_KEPT};
use regrow_model::{CauseId, Digest, Key, Name, Plan, Planned, Recorded, Time};
use regrow_plan::record;
use std::collections::BTreeSet;

/// Longest reason of a verdict, bytes. The state has one for each commit.
const REASON_BYTES_MAX: usize = 1_500;

pub(super) struct Edit<'a> {
    pub(super) deploy: Deploy<'a>,
    /// The next state, with all commits of the history.
    pub(super) state: AppState,
    pub(super) recorded: Recorded,
    pub(super) cause: CauseId,
    pub(super) now: Time,
    recheck_at: Vec<Time>,
}

impl<'a> Edit<'a> {
    pub(super) fn new(deploy: Deploy<'a>, cause: CauseId, now: Time) -> Edit<'a> {
        Edit { deploy, state: deploy.whole_state(), recorded: Recorded::default(), cause, now, recheck_at: Vec::new() }
    }

    /// Whether a time has come. If not, the planner runs again then.
    pub(super) fn is_due(&mut self, at: Time) -> bool {
        self.recheck_at.extend(Some(at).filter(|at| *at > self.now));
        at <= self.now
    }

    /// Whether the whole cluster is paused or stopped. If that ends by itself, the planner runs again then.
    pub(super) fn is_held(&mut self) -> bool {
        let until = self.deploy.view.pause.as_ref().and_then(|pause| pause.until);
        self.recheck_at.extend(until.filter(|until| *until > self.now));
        self.deploy.is_held(self.now)
    }

    /// Adds an event. The first line of `text` is its message, and the others are its detail.
    pub(super) fn event(&mut self, kind: EventKind, text: &str) {
        let text = shortened(text);
        let (message, detail) =
            text.split_once('\n').map_or((&*text, None), |(first, rest)| (first, Some(rest.to_owned())));
        self.recorded.events.push(Draft { detail, ..Draft::new(kind, self.deploy.object(), message, &self.cause) });
    }

    pub(super) fn commit(&mut self, id: &ReleaseId) -> Option<&mut Commit> {
        self.state.commits.iter_mut().find(|commit| commit.info.id == *id)
    }

    pub(super) fn set_verdict(&mut self, id: &ReleaseId, verdict: Verdict, reason: &str) {
        let at = self.now;
        let cause = self.cause.clone();
        let has_forge = self.deploy.wanted.git().is_some_and(|git| git.status.is_some());
        let Some(commit) = self.commit(id) else { return };
        commit.unreported |= has_forge && commit.verdict != verdict && commit.info.amendment().is_none();
        commit.verdict = verdict;
        commit.reason = shortened(reason);
        commit.at = at;
        commit.cause = cause;
        if verdict.is_bad() {
            commit.release = None;
            self.event(
                EventKind::DeployFailed,
                &format!("{} was {}: {reason}", self.deploy.title(id), verdict.as_str()),
            );
        }
    }

    /// Stores a release, and returns its id.
    pub(super) fn store(&mut self, release: &Release) -> Digest {
        let id = release.id();
        if self.deploy.release(id).is_none() {
            self.recorded.changes.push(Change::Put(Record::Release(
                self.deploy.name.clone(),
                id,
                Box::new(release.clone()),
            )));
        }
        id
    }

    pub(super) fn add(&mut self, recorded: Recorded) {
        self.recorded.changes.extend(recorded.changes);
        self.recorded.events.extend(recorded.events);
    }

    /// The transaction. It also removes the releases and checkouts that are no longer needed.
    pub(super) fn finish(self) -> Recorded {
        let Edit { deploy, mut state, mut recorded, .. } = self;
        if state == deploy.whole_state() {
            return recorded;
        }
        trim(&mut state);
        let name = deploy.name;
        let kept = releases_in_use(&state);
        let unused =
            deploy.releases().filter(|(id, _)| !kept.contains(id)).map(|(id, _)| Key::Release(name.clone(), id));
        let is_gone = |node: &Name| !deploy.view.nodes.contains_key(node);
        let gone = deploy
            .checkouts()
            .filter(|(node, _)| is_gone(node))
            .map(|(node, _)| Key::Checkout(name.clone(), node.clone()));
        recorded.changes.extend(unused.chain(gone).map(Change::Delete));
        recorded.changes.extend(archive::split_off(deploy, &mut state));
        recorded.changes.push(Change::Put(Record::App(name.clone(), Box::new(state))));
        recorded
    }

    pub(super) fn add_to(self, plan: &mut Plan) {
        self.recheck_at.iter().for_each(|at| plan.recheck(*at));
        let object = self.deploy.object();
        let cause = self.cause.clone();
        let Recorded { changes, events } = self.finish();
        if !changes.is_empty() {
            let why = events.first().map_or("save the progress of the deploy", |event| &event.message).to_owned();
            plan.actions.push(Planned { events, ..record(object, changes, why, &cause) });
        }
    }
}

fn releases_in_use(state: &AppState) -> BTreeSet<Digest> {
    let mut all: BTreeSet<Digest> = state.commits.iter().filter_map(|commit| commit.release).collect();
    all.extend(state.current.iter().chain(&state.back).map(|current| current.release));
    if let Some(rollout) = &state.rollout {
        all.insert(rollout.release);
        if let Phase::Applied { undo, .. } = rollout.phase {
            all.insert(undo);
        }
    }
    all
}

/// Text from a repository or a server, fit for a record and a terminal.
pub(super) fn shortened(text: &str) -> String {
    let text = text.trim_end();
    let (kept, rest) = text.split_at(text.floor_char_boundary(REASON_BYTES_MAX));
    kept.chars().filter(|c| *c == '\n' || !c.is_control()).chain((!rest.is_empty()).then_some('…')).collect()
}

/// Forgets the oldest releases and commits. A kept release keeps the newest of its commits.
fn trim(state: &mut AppState) {
    let mut releases = BTreeSet::new();
    let mut needed: BTreeSet<ReleaseId> =
        state.current.iter().chain(&state.back).map(|kept| kept.commit.clone()).collect();
    needed.extend(state.head.clone());
    for commit in state.commits.iter_mut().rev() {
        let is_newest = releases.len() < RELEASES_KEPT && commit.release.is_some_and(|id| releases.insert(id));
        commit.release = commit.release.filter(|id| releases.contains(id));
        if is_newest || commit.verdict.is_pending() {
            needed.insert(commit.info.id.clone());
        }
    }
    let excess = state.commits.len().saturating_sub(COMMITS_KEPT);
    state.commits.extract_if(.., |commit| !needed.contains(&commit.info.id)).take(excess).for_each(drop);
}
