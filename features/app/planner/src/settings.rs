//! The section `deploy:` of a spec that is applied by hand.

use super::deploy::Deploy;
use super::edit::Edit;
use super::history;
use crate::AppError;
use regrow_model::app::{Verdict, WantedApp, owner, stays};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Key, Kind, Name, Recorded, Ref, Time, View, spec};
use regrow_plan::{Applied, Difference, Resolved};
use regrow_render::absolute;

/// Refuses a spec that would fight with a deploy over an object, or separate a deploy from its data.
pub fn check(view: &View, resolved: &Resolved) -> Result<(), AppError> {
    for deploy in Deploy::all(view) {
        let Some(spec) = resolved.spec.deploy.get(deploy.name) else { continue };
        if !deploy.wanted.source.is_git() {
            return Err(AppError::FromFolder(deploy.name.clone()));
        }
        if let Some(parent) = &deploy.wanted.preview_of {
            return Err(AppError::Preview { deploy: deploy.name.clone(), parent: parent.clone() });
        }
        let has_run = deploy.state.current.is_some() || deploy.state.rollout.is_some();
        if has_run && folder(view, &resolved.root, deploy.name, spec) != deploy.wanted.folder {
            return Err(AppError::Moved { deploy: deploy.name.clone(), folder: deploy.wanted.folder.clone() });
        }
    }
    let is_active = |name: &&Name| stays(view, &resolved.spec, name) && view.app_states[*name].paused.is_none();
    resolved.definitions().into_keys().try_for_each(|object| match owner(view, &object).filter(is_active) {
        Some(deploy) => Err(AppError::Owned { object, deploy: deploy.clone() }),
        None => Ok(()),
    })
}

/// Writes the deploys of the cluster's spec, and removes those that it no longer has.
pub fn apply(view: &View, resolved: &Resolved, cause: &CauseId, now: Time, applied: &mut Applied) {
    for (name, spec) in &resolved.spec.deploy {
        let old = Deploy::of(view, name).ok();
        let root = resolved.root.clone();
        if old.is_some_and(|old| old.wanted.git() == Some(spec) && old.wanted.root == root) {
            continue;
        }
        let difference = Difference::between(Ref::new(Kind::Deploy, name), old.and_then(|old| old.wanted.git()), spec);
        let difference = difference.with("folder of the spec", old.map(|old| old.wanted.root.as_str()), &root);
        let folder = folder(view, &root, name, spec);
        let record = WantedApp::of_git(spec.clone(), &root, &folder, cause.clone());
        applied.put(difference, Record::DesiredApp(name.clone(), Box::new(record)));
        applied.recorded.changes.extend(match old {
            Some(old) => changed(Edit::new(old, cause.clone(), now), spec).changes,
            None => vec![Change::Put(Record::App(name.clone(), Box::default()))],
        });
    }
    for deploy in Deploy::all(view).filter(|deploy| !stays(view, &resolved.spec, deploy.name)) {
        remove(deploy, cause, applied);
    }
}

/// Removes a deploy with all its objects.
pub(super) fn remove_with_objects(deploy: Deploy<'_>, cause: &CauseId) -> Recorded {
    let mut applied = Applied::default();
    for object in deploy.view.defined().filter(|object| deploy.owns(object)) {
        applied.undefine(deploy.view, &object, cause);
    }
    remove(deploy, cause, &mut applied);
    regrow_scheduler::data::follow(deploy.view, &mut applied, cause);
    applied.recorded
}

/// Removes the deploy's own records.
fn remove(deploy: Deploy<'_>, cause: &CauseId, applied: &mut Applied) {
    applied.undefine(deploy.view, &deploy.object(), cause);
    let releases = deploy.releases().map(|(id, _)| Key::Release(deploy.name.clone(), id));
    let checkouts = deploy.checkouts().map(|(node, _)| Key::Checkout(deploy.name.clone(), node.clone()));
    let commits = deploy.archived().map(|(id, _)| Key::Commit(deploy.name.clone(), id));
    let keys = releases.chain(checkouts).chain(commits).chain([Key::App(deploy.name.clone())]);
    applied.recorded.changes.extend(keys.map(Change::Delete));
}

/// New settings are used at once. With other files or variables, or after a refusal, the deploy starts again at the head.
pub(super) fn changed(mut edit: Edit<'_>, new: &spec::GitApp) -> Recorded {
    let old = edit.deploy.wanted.git().unwrap_or(new);
    let is_other_source = (&old.git, &old.branch, &old.tag, &old.path, old.build)
        != (&new.git, &new.branch, &new.tag, &new.path, new.build);
    edit.state.fetches_asked += 1;
    edit.state.status_error = None;
    edit.state.without_preview = None;
    let is_other_app = (&old.copy, &old.domain, &old.environment) != (&new.copy, &new.domain, &new.environment);
    if is_other_source || is_other_app || edit.deploy.failed_head().is_some_and(|head| head.verdict == Verdict::Refused)
    {
        edit.state.head = None;
        history::skip_queued(&mut edit, 0, "the settings of the deploy have changed");
    }
    edit.finish()
}

/// The folder stays where it is when the same spec is applied from another place.
fn folder(view: &View, root: &str, name: &Name, spec: &spec::GitApp) -> String {
    match view.apps.get(name).filter(|old| old.git().is_some_and(|git| git.folder == spec.folder)) {
        Some(old) => old.folder.clone(),
        None => absolute(root, spec.folder.as_ref().unwrap_or(&format!("deploy/{name}"))),
    }
}
