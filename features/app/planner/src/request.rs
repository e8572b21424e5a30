//! What operators ask of a deploy, and what the agents' work with git, files and forges has led to.

use super::deploy::Deploy;
use super::edit::{Edit, shortened};
use super::error::Reason;
use super::history::{self, Fetched, next_to_build};
use super::sites::{self, SiteResult};
use super::{nodes, previews, rollout, upload, written};
use crate::AppError;
use regrow_model::app::{App, Checkout, Release, ReleaseId, SiteRequest, Source, Verdict};
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Digest, Name, Recorded, Time, View};
use regrow_scheduler::canary::{self, CanaryError};
use std::collections::BTreeMap;

const CANCELLED: &str = "cancelled by `regrow rollback`";

/// A change of a deploy's state. A result that was computed from an older state changes nothing.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Fetch now.
    Sync,
    /// Apply no more commits and revert no drift, for this reason. A rollout that has begun goes on.
    Pause(String),
    /// End the pause, and return to the branch.
    Resume,
    /// Pause, and roll out an earlier healthy commit. See [`Deploy::back_to`].
    Back(Option<String>),
    /// The same, even if instances then start without their data.
    BackOrphaningData(Option<String>),
    /// Try the head of the branch again, although it has failed.
    Retry,
    /// Decide on all canaries of the release that is being rolled out.
    Canaries(canary::Request),
    /// Remove a deploy from a folder, and all its objects, unless others call them.
    Remove,
    /// The same, even if others call them.
    ForceRemove,
    /// The leader has fetched.
    Fetched {
        /// The cause of the settings that it used.
        settings: CauseId,
        /// The head that it compared with.
        after: Option<ReleaseId>,
        /// `fetches_asked` when it began.
        asked: u64,
        /// The new commits, or why it failed.
        result: Result<Fetched, Reason>,
    },
    /// The leader has listed the branches that match `previews`.
    Branches {
        /// The cause of the settings that it used.
        settings: CauseId,
        /// The newest commit of each.
        heads: BTreeMap<String, ReleaseId>,
    },
    /// The leader has read a commit, and its files are in the store.
    Built {
        /// The cause of the settings that it used.
        settings: CauseId,
        /// The release that was current.
        base: Option<Digest>,
        /// The commit.
        commit: ReleaseId,
        /// Its release, or why it is refused.
        result: Result<Box<Release>, Reason>,
        /// See [`regrow_model::app::Rollout::requests`].
        requests: BTreeMap<Name, SiteRequest>,
    },
    /// The leader has sent verdicts to the forge.
    Reported {
        /// Those that need not be sent again.
        done: Vec<(ReleaseId, Verdict)>,
        /// Why another one failed.
        error: Option<String>,
    },
    /// An agent has requested the sites of these routes.
    Visited(BTreeMap<Name, SiteResult>),
    /// The files on a node have changed.
    CheckedOut(Name, Checkout),
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, AppError> {
        let deploy = Deploy::of(view, name)?;
        let mut edit = Edit::new(deploy, cause.clone(), now);
        let state = deploy.state;
        match self {
            Request::Remove => {
                let removal = upload::remove(deploy, cause)?;
                deploy.check_callers(&Release::default()).map_err(|call| AppError::StillNeeded(Box::new(call)))?;
                return Ok(removal);
            }
            Request::ForceRemove => return upload::remove(deploy, cause),
            Request::Sync if !deploy.wanted.source.is_git() => return Err(AppError::FromFolder(name.clone())),
            Request::Sync => edit.state.fetches_asked += 1,
            Request::Pause(why) => pause(&mut edit, why),
            Request::Resume => resume(&mut edit)?,
            Request::Back(digits) => {
                check_data(deploy, digits.as_deref(), now)?;
                back(&mut edit, digits.as_deref())?;
            }
            Request::BackOrphaningData(digits) => {
                back(&mut edit, digits.as_deref())?;
                edit.state.may_drop = edit.state.back.as_ref().map(|target| target.commit.clone());
            }
            Request::Retry => retry(&mut edit)?,
            Request::Canaries(request) => decide(&mut edit, request)?,
            Request::Fetched { settings, .. }
            | Request::Built { settings, .. }
            | Request::Branches { settings, .. }
                if *settings != deploy.wanted.cause => {}
            Request::Branches { heads, .. } => previews::follow(&mut edit, heads),
            Request::Fetched { after, .. } if *after != state.head => {}
            Request::Fetched { asked, result, .. } => fetched(&mut edit, *asked, result),
            Request::Built { base, .. } if *base != state.current.as_ref().map(|current| current.release) => {}
            Request::Built { commit, .. } if next_to_build(state) != Some(commit) => {}
            Request::Built { commit, result: Ok(release), requests, .. } => {
                rollout::built(&mut edit, commit, release, requests)
            }
            Request::Built { commit, result: Err(Reason(why)), .. } => edit.set_verdict(commit, Verdict::Refused, why),
            Request::Reported { done, error } => {
                for commit in &mut edit.state.commits {
                    commit.unreported &= !done.contains(&(commit.info.id.clone(), commit.verdict));
                }
                edit.state.status_error = error.as_deref().map(shortened);
            }
            Request::Visited(results) => sites::record(&mut edit.state.failing_sites, deploy.current(), results),
            Request::CheckedOut(node, checkout) => {
                edit.recorded.changes.push(Change::Put(Record::Checkout(name.clone(), node.clone(), checkout.clone())));
            }
        }
        Ok(edit.finish())
    }
}

fn pause(edit: &mut Edit<'_>, why: &str) {
    edit.state.paused = Some(shortened(&why.replace('\n', " ")));
    edit.event(EventKind::Paused, &format!("paused: {why}"));
}

fn resume(edit: &mut Edit<'_>) -> Result<(), AppError> {
    let App { name, state, .. } = *edit.deploy;
    edit.state.paused.take().ok_or_else(|| AppError::NotPaused(name.clone()))?;
    if !edit.deploy.wanted.source.is_git() {
        edit.event(EventKind::Resumed, "takes releases again");
        return Ok(());
    }
    edit.state.back = None;
    edit.event(EventKind::Resumed, "follows its branch again");
    // Changes that were made during the pause get their full time.
    edit.state.drift.values_mut().for_each(|since| *since = edit.now);
    let running = state.rollout.as_ref().map(|rollout| &rollout.commit).or(edit.deploy.code_commit());
    let head = state.head.as_ref().filter(|head| Some(*head) != running).and_then(|head| state.commit(head));
    if let Some(head) = head.filter(|head| !head.verdict.is_bad() && !head.verdict.is_pending()) {
        history::queue(edit, &head.info);
    }
    Ok(())
}

/// Refuses to roll back to a release that lacks some of today's data.
fn check_data(deploy: Deploy<'_>, digits: Option<&str>, now: Time) -> Result<(), AppError> {
    let Some(release) = deploy.release(deploy.back_to(digits)?.release) else { return Ok(()) };
    deploy.keeps_data(release, now).map_err(AppError::OrphansData)
}

fn back(edit: &mut Edit<'_>, digits: Option<&str>) -> Result<(), AppError> {
    regrow_model::format::require_current(edit.deploy.view)?;
    let target = edit.deploy.back_to(digits)?;
    edit.event(EventKind::DeployAsked, &format!("the way back to {} was requested", edit.deploy.title(&target.commit)));
    if let Some(rollout) = &edit.deploy.state.rollout {
        rollout::abort(edit, rollout, Verdict::Skipped, CANCELLED);
    }
    match edit.deploy.wanted.source {
        Source::Git => pause(edit, &format!("went back to {}", target.commit)),
        Source::Upload => history::skip_queued(edit, 0, CANCELLED),
    }
    edit.state.back = Some(target).filter(|target| edit.state.current.as_ref() != Some(target));
    Ok(())
}

fn retry(edit: &mut Edit<'_>) -> Result<(), AppError> {
    let deploy = edit.deploy;
    // A new build of the commit replaces files that no node has any more.
    let needs_build =
        deploy.wanted.builds_commits() && deploy.current().trees().any(|tree| nodes::have_lost(deploy, tree));
    let rebuilt = deploy.state.head.as_ref().filter(|_| needs_build).and_then(|head| deploy.state.commit(head));
    let head = deploy.failed_head().or(rebuilt).ok_or_else(|| AppError::NotFailed(deploy.name.clone()))?;
    edit.state.failed = None;
    edit.state.confirmed = edit.state.unconfirmed.take();
    written::confirm(edit);
    history::queue(edit, &head.info);
    edit.event(EventKind::DeployAsked, &format!("a retry of {} was requested", edit.deploy.title(&head.info.id)));
    Ok(())
}

fn decide(edit: &mut Edit<'_>, request: &canary::Request) -> Result<(), AppError> {
    let deploy = edit.deploy;
    let cause = edit.cause.clone();
    let groups = deploy.changing_groups();
    let decided = groups.iter().filter_map(|group| request.work_out(deploy.view, group, &cause).ok());
    decided.for_each(|recorded| edit.add(recorded));
    if edit.recorded.changes.is_empty() { Err(CanaryError(deploy.object()).into()) } else { Ok(()) }
}

fn fetched(edit: &mut Edit<'_>, asked: u64, result: &Result<Fetched, Reason>) {
    edit.state.fetches_done = edit.state.fetches_done.max(asked);
    let error = result.as_ref().err().map(|Reason(error)| shortened(error));
    match (std::mem::replace(&mut edit.state.fetch_error, error), result) {
        (None, Err(Reason(error))) => edit.event(EventKind::FetchFailed, error),
        (Some(_), Ok(_)) => edit.event(EventKind::FetchRecovered, "can fetch its branch again"),
        (None, Ok(_)) | (Some(_), Err(_)) => {}
    }
    if let Ok(fetched) = result {
        history::add(edit, fetched);
    }
}
