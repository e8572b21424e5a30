//! The way of one commit: check out, run its commands, apply, watch, and keep or roll back.

use super::deploy::Deploy;
use super::doubt::{self, Doubt};
use super::edit::Edit;
use super::health::{self, Health};
use super::{changes, commands, sizes, written};
use regrow_model::app::{
    App, Checkout, Current, Phase, Release, ReleaseId, ReleaseObject, Rollout, SiteRequest, Verdict,
};
use regrow_model::duration::Span;
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::{Definition, Digest, Kind, Name, Ref, Time};
use regrow_plan::Difference;
use regrow_scheduler::canary::CanaryStatus;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Objects that the first line of a verdict names.
const NAMED_MAX: usize = 4;

/// How long a rollback that does not become healthy holds up the next commit, which may be the fix.
const ROLLBACK_WAIT_MAX: Duration = Duration::from_secs(120);

/// Takes the release of the next commit.
pub(super) fn built(
    edit: &mut Edit<'_>,
    commit: &ReleaseId,
    release: &Release,
    requests: &BTreeMap<Name, SiteRequest>,
) {
    let Edit { deploy, .. } = *edit;
    if let Some(amendment) = edit.commit(commit).filter(|known| known.info.amendment().is_some()) {
        amendment.based_on = deploy.code_commit().cloned();
    }
    if deploy.touched(release).is_empty() && release.commands == deploy.current().commands {
        let id = edit.store(release);
        let before = deploy.history().take_while(|known| known.info.id != *commit);
        if before.filter(|known| known.verdict != Verdict::Skipped).last().is_some_and(|known| known.verdict.is_bad()) {
            edit.event(EventKind::Deployed, &format!("{} matches what runs", deploy.title(commit)));
        }
        // The same upload again asks for another try, also of a secret that has failed.
        if !deploy.wanted.source.is_git() {
            let retries =
                deploy.running_groups().filter_map(|(name, group)| changes::retry_group(deploy.view, name, group));
            edit.recorded.changes.extend(retries);
        }
        edit.set_verdict(commit, Verdict::Unchanged, "");
        return make_current(edit, commit, id);
    }
    if let Some((failed, _)) = deploy.state.failed.as_ref().filter(|(_, effect)| *effect == release.effect()) {
        let name = deploy.name;
        let reason = format!(
            "it has the same effect as {failed}, which was rolled back; `regrow deploy retry {name}` tries again"
        );
        return edit.set_verdict(commit, Verdict::Refused, &reason);
    }
    if deploy.state.confirmed.as_ref() != Some(commit)
        && let Some(Doubt { effect, details }) = doubt::of(deploy, release, edit.now)
    {
        edit.state.unconfirmed = Some(commit.clone());
        let reason =
            format!("it would {effect}; if that is intended, run `regrow deploy retry {}`{details}", deploy.name);
        return edit.set_verdict(commit, Verdict::Refused, &reason);
    }
    let id = edit.store(release);
    start(edit, commit, id, requests.clone());
    reset_checkouts(edit, Some(release));
}

pub(super) fn start_return(edit: &mut Edit<'_>, earlier: &Current) {
    let deploy = edit.deploy;
    let id = match deploy.release(earlier.release).map(|release| deploy.restored(release)) {
        Some(Cow::Owned(restored)) => edit.store(&restored),
        Some(Cow::Borrowed(_)) | None => earlier.release,
    };
    start(edit, &earlier.commit, id, BTreeMap::new());
    reset_checkouts(edit, deploy.release(earlier.release));
}

fn start(edit: &mut Edit<'_>, commit: &ReleaseId, release: Digest, requests: BTreeMap<Name, SiteRequest>) {
    let since = Some(edit.now);
    let cause = edit.cause.clone();
    let is_return = edit.state.back.take().is_some();
    edit.state.rollout =
        Some(Rollout { commit: commit.clone(), release, is_return, requests, phase: Phase::CheckingOut, since, cause });
    edit.set_verdict(commit, Verdict::Deploying, "");
}

/// Makes the nodes prepare the trees of a `coming` release again. The cause of an earlier error may be fixed, and a tree that
/// has run until just now still has the changes of its sandbox.
fn reset_checkouts(edit: &mut Edit<'_>, coming: Option<&Release>) {
    let running: BTreeSet<Digest> = edit.deploy.current().trees().collect();
    let has_sandbox = |release: &&Release| release.has_sandbox() || !release.settings.databases.is_empty();
    let sandboxed = coming.into_iter().filter(has_sandbox).flat_map(Release::trees);
    let returning: BTreeSet<Digest> = sandboxed.filter(|tree| !running.contains(tree)).collect();
    for (node, checkout) in edit.deploy.checkouts() {
        let reset = Checkout { trees: &checkout.trees - &returning, errors: BTreeMap::new(), ..checkout.clone() };
        if reset != *checkout {
            edit.recorded.changes.push(Change::Put(Record::Checkout(edit.deploy.name.clone(), node.clone(), reset)));
        }
    }
}

pub(super) fn advance(edit: &mut Edit<'_>, rollout: &Rollout) {
    let Edit { deploy, now, .. } = *edit;
    let Some(release) = deploy.release(rollout.release) else {
        return abort(edit, rollout, Verdict::Refused, "its release was removed from the store");
    };
    let since = (!edit.is_held()).then(|| rollout.since.unwrap_or(now));
    edit.state.rollout = Some(Rollout { since, ..rollout.clone() });
    let Some(since) = since else { return };
    let timeout = Span(deploy.wanted.timeout().saturating_add(canary_time(rollout, release)));
    // A deploy from a folder has no setting for it, and a migration can take hours.
    let is_unlimited = !deploy.wanted.source.is_git()
        && matches!(rollout.phase, Phase::Releasing { .. })
        && commands::have_begun(deploy.view, release);
    let health = match health::of_rollout(deploy, rollout, release, now) {
        Health::Waiting(why) if !is_unlimited && edit.is_due(since.after(timeout.0)) => {
            Health::Failed(format!("after {timeout}, {why}"))
        }
        health => health,
    };
    // Some failures count only after a while.
    edit.is_due(now.after(Duration::from_secs(1)));
    if health == Health::Healthy
        && let Some(why) = written::refusal(edit, rollout)
    {
        return abort(edit, rollout, Verdict::Refused, &why);
    }
    match (&rollout.phase, health) {
        (Phase::CheckingOut | Phase::Releasing { .. }, Health::Healthy) if let Err(why) = deploy.check(release) => {
            abort(edit, rollout, Verdict::Refused, &why.to_string());
        }
        (Phase::CheckingOut, Health::Healthy) if !commands::are_due(deploy, rollout) || release.commands.is_empty() => {
            apply_when_ready(edit, rollout, release, &BTreeSet::new());
        }
        (Phase::CheckingOut, Health::Healthy) => {
            let created = commands::start(edit, release);
            set_phase(edit, rollout, Phase::Releasing { created }, now);
        }
        (Phase::Releasing { created }, Health::Healthy) => {
            let finished = release.commands.keys().cloned().collect();
            commands::undo(edit, &finished);
            apply_when_ready(edit, rollout, release, &(created - &finished));
        }
        (Phase::CheckingOut, Health::Waiting(_)) => {}
        (Phase::Releasing { created }, Health::Waiting(_)) => {
            let created = created | &commands::replace_lost(edit, release, created);
            set_phase(edit, rollout, Phase::Releasing { created }, since);
        }
        (Phase::CheckingOut | Phase::Releasing { .. }, Health::Failed(why)) => {
            abort(edit, rollout, Verdict::Refused, &why)
        }
        (Phase::Applied { undo, healthy_since }, Health::Healthy) => {
            let healthy_since = healthy_since.unwrap_or(now);
            set_phase(edit, rollout, Phase::Applied { undo: *undo, healthy_since: Some(healthy_since) }, since);
            if edit.is_due(healthy_since.after(health::watch_time(deploy, release))) {
                sizes::follow(edit, release);
                succeed(edit, rollout);
            }
        }
        (Phase::Applied { undo, .. }, Health::Waiting(_)) => {
            set_phase(edit, rollout, Phase::Applied { undo: *undo, healthy_since: None }, since);
        }
        (Phase::Applied { .. }, Health::Failed(why)) => {
            edit.state.failed = Some((rollout.commit.clone(), release.effect()));
            abort(edit, rollout, Verdict::RolledBack, &why);
        }
        (Phase::RollingBack, Health::Healthy) => edit.state.rollout = None,
        (Phase::RollingBack, Health::Waiting(_) | Health::Failed(_)) => {
            if deploy.state.back.is_some() || edit.is_due(since.after(ROLLBACK_WAIT_MAX.min(timeout.0))) {
                edit.state.rollout = None;
            }
        }
    }
}

/// The time of the longest canary, which does not count against the deploy's `timeout`.
fn canary_time(rollout: &Rollout, release: &Release) -> Duration {
    let canaries = release.objects.values().filter_map(|object| {
        let Definition::Group { spec, .. } = &object.definition else { return None };
        spec.update.canary.filter(|_| matches!(rollout.phase, Phase::Applied { .. }))
    });
    canaries.map(|canary| canary.length.0).max().unwrap_or_default()
}

/// Ends a rollout, and restores what it has changed.
pub(super) fn abort(edit: &mut Edit<'_>, rollout: &Rollout, verdict: Verdict, reason: &str) {
    let Edit { deploy, now, .. } = *edit;
    edit.state.rollout = None;
    let new_groups =
        deploy.objects().filter(|object| object.kind == Kind::Group && deploy.current().get(object).is_none());
    edit.state.failed_groups = new_groups.map(|group| group.name.clone()).collect();
    match rollout.phase {
        Phase::CheckingOut => {
            edit.set_verdict(&rollout.commit, verdict, reason);
            // The earlier release was not tried, so it is as good as it was.
            if let Some(commit) = edit.commit(&rollout.commit).filter(|_| rollout.is_return) {
                commit.release = Some(rollout.release);
            }
        }
        Phase::Releasing { ref created } => {
            edit.set_verdict(&rollout.commit, verdict, reason);
            commands::undo(edit, created);
        }
        Phase::Applied { undo, .. } => {
            edit.set_verdict(&rollout.commit, verdict, reason);
            let Some((release, undo)) = deploy.release(rollout.release).zip(deploy.release(undo)) else { return };
            set_phase(edit, rollout, Phase::RollingBack, now);
            // The sizes depend on the direction.
            let going_back = Deploy(App { state: &edit.state, ..*deploy });
            let restored = going_back.write(&deploy.touched(release), undo, &edit.cause, now);
            edit.add(restored.recorded);
        }
        Phase::RollingBack => {}
    }
}

/// Takes back a release that has counted as deployed.
pub(super) fn withdraw(edit: &mut Edit<'_>, why: &str, earlier: Current) {
    let Some(Current { commit, .. }) = &edit.deploy.state.current else { return };
    edit.set_verdict(commit, Verdict::RolledBack, why);
    edit.state.may_drop = Some(earlier.commit.clone());
    edit.state.back = Some(earlier);
}

/// Applies a release, unless its domains must move to other groups first.
fn apply_when_ready(edit: &mut Edit<'_>, rollout: &Rollout, release: &Release, created: &BTreeSet<Ref>) {
    let Edit { deploy, now, .. } = *edit;
    let ahead = deploy.next_for_takeover(release, created);
    if ahead.is_empty() {
        return apply(edit, rollout, release, created);
    }
    edit.add(deploy.write(&ahead, release, &edit.cause, now).recorded);
    set_phase(edit, rollout, Phase::Releasing { created: created | &ahead }, now);
}

/// `created`: the objects that were written ahead, for the release commands.
fn apply(edit: &mut Edit<'_>, rollout: &Rollout, release: &Release, created: &BTreeSet<Ref>) {
    let deploy = edit.deploy;
    let now = edit.now;
    let commit = &rollout.commit;
    let touched = deploy.touched(release);
    let before = |object: &Ref| {
        let definition = if created.contains(object) {
            deploy.current().objects.get(object)?.definition.clone()
        } else {
            deploy.view.definition(object)?
        };
        Some((object.clone(), ReleaseObject { definition, files: None }))
    };
    let undo = edit.store(&Release { objects: touched.iter().filter_map(before).collect(), ..Release::default() });
    let applied = deploy.write(&touched, release, &edit.cause, now);
    let changes = summary(&applied.differences);
    edit.set_verdict(commit, Verdict::Deploying, &changes);
    edit.event(EventKind::DeployStarted, &format!("deploying {}: {changes}", deploy.title(commit)));
    edit.add(applied.recorded);
    // An unchanged group that is down may have failed only because its files were lost.
    if deploy.wanted.is_built() {
        let down = deploy.groups_down(now).into_iter().filter(|name| !touched.contains(&Ref::new(Kind::Group, name)));
        let retries = down.filter_map(|name| changes::retry_group(deploy.view, &name, &deploy.view.groups[&name]));
        edit.recorded.changes.extend(retries);
    }
    set_phase(edit, rollout, Phase::Applied { undo, healthy_since: None }, now);
}

fn succeed(edit: &mut Edit<'_>, Rollout { commit, release, .. }: &Rollout) {
    if let Some(known) = edit.deploy.state.commit(commit) {
        let Edit { deploy, now, .. } = *edit;
        let canaries =
            deploy.changing_groups().into_iter().filter_map(|group| CanaryStatus::of(deploy.view, &group, now));
        let canaries: String = canaries.map(|canary| format!("\ngroup/{}: {}", canary.group, canary.summary)).collect();
        let (names, plan) = known.reason.split_once('\n').unwrap_or((&known.reason, ""));
        edit.set_verdict(commit, Verdict::Deployed, &format!("{names}{canaries}\n{plan}"));
        let subject = &known.info.subject;
        let author = &known.info.author;
        edit.event(EventKind::Deployed, &format!("{} is deployed: {subject} ({author})", edit.deploy.title(commit)));
    }
    edit.state.rollout = None;
    make_current(edit, commit, *release);
}

fn make_current(edit: &mut Edit<'_>, commit: &ReleaseId, release: Digest) {
    edit.state.current = Some(Current { commit: commit.clone(), release });
    edit.state.failed = None;
    edit.state.first_settings = None;
    edit.state.would_drop = None;
    edit.state.may_drop = None;
    if let Some((_, project)) = edit.state.next_project.take_if(|(upload, _)| upload == commit) {
        edit.state.project = Some(project);
    }
    let mut from_here = edit.state.commits.iter_mut().skip_while(|known| known.info.id != *commit);
    if let Some(commit) = from_here.next() {
        commit.release = Some(release);
        commit.abandoned = false;
    }
    from_here.for_each(|later| later.abandoned = later.release.is_some());
}

fn set_phase(edit: &mut Edit<'_>, rollout: &Rollout, phase: Phase, since: Time) {
    edit.state.rollout = Some(Rollout { phase, since: Some(since), ..rollout.clone() });
}

/// The names of the changed objects on one line, then the plan.
pub(super) fn summary(differences: &[Difference]) -> String {
    let mut names: Vec<String> =
        differences.iter().take(NAMED_MAX).map(|difference| difference.object.to_string()).collect();
    match differences.len() {
        0 => names.push("no changes".to_owned()),
        1..=NAMED_MAX => {}
        count => names.push(format!("and {} more", count - NAMED_MAX)),
    }
    format!("{}\n{}", names.join(", "), differences.iter().map(Difference::to_string).collect::<String>())
}
