//! A group's status: which version is good, which is coming, which failed.

use super::cluster::Cluster;
use super::{home, trial};
use crate::lifecycle::crash::{CRASHES_MAX, crashed, ending};
use crate::lifecycle::once;
use crate::lifecycle::target::Target;
use crate::roster::{Member, Roster};
use crate::service::checks::has_checks;
use crate::{canary, condition, image};
use regrow_model::canary::Verdict;
use regrow_model::desired::{self, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{self, Bad, EndpointState, GoodGroup, Rollout, Stage};
use regrow_model::plan::{Held, Rule};
use regrow_model::primary::{ELECTION_TIME, PrimaryState};
use regrow_model::spec::TimeLimit;
use regrow_model::{CauseId, Kind, Name, Ref, Time, View, limits};
use regrow_plan::{record, span};
use std::collections::BTreeMap;
use std::time::Duration;

/// An instance that nothing checks has arrived when it has run this long: a program that cannot run ends sooner.
const UNCHECKED_ARRIVES: Duration = Duration::from_secs(1);

/// Brings a group's status up to date, and reports what keeps it from its newest version.
///
/// `all`: the members that fill the group's size, and behind them those of a surge: a new version often shows first in
/// a surge that it is bad. The `canary` is not among them.
pub(super) fn update(
    cluster: &mut Cluster<'_>,
    name: &Name,
    wanted: &desired::Group,
    target: &Target<'_>,
    all: &[Member<'_>],
    canary: Option<&Member<'_>>,
) {
    let object = Ref::new(Kind::Group, name);
    let current = cluster.view.group_status.get(name).map(|status| &*status.value);
    let mut next = current.cloned().unwrap_or_default();
    let mut events = Vec::new();
    let mut tell = |kind, message: String, cause: &CauseId| {
        events.push(Draft::new(kind, object.clone(), message, cause));
    };
    let version = target.version;
    let short = version.short();
    let size = wanted.spec.size as usize;
    let kept = &all[..all.len().min(size)];
    let is_good = |status: &observed::Group| status.good.as_ref().is_some_and(|good| good.version == version);
    if !is_good(&next) && trial::is_doubtful(cluster.view, &next, all) {
        next.good = next.previous.take();
    }
    trial::extend(&mut next, all);
    let primary_problem = PrimaryState::problem_of_group(cluster.view, name);
    next.without_primary_since = primary_problem.as_ref().map(|_| next.without_primary_since.unwrap_or(cluster.now));
    let good = is_good(&next);
    let known_bad = next.bad.iter().any(|bad| bad.version == version);
    let mut cause = target.cause.clone();
    let on_trial = good && wanted.spec.update.rollback;
    let late_failure = trial::failure(cluster.view, &next, all).filter(|_| on_trial);
    if late_failure.is_some() {
        next.good = next.previous.take();
    }
    let step = canary::step(cluster.view, name, wanted, canary.is_some_and(Member::is_available), cluster.now);
    step.recheck_at.into_iter().for_each(|at| cluster.plan.recheck(at));
    step.news.into_iter().for_each(|news| tell(EventKind::Canary, news, &cause));
    next.canary = step.canary;
    let lost_comparison = match next.canary.as_ref().and_then(|it| it.verdict.as_ref()) {
        Some(verdict @ Verdict::Failed(_)) => Some((verdict.to_string(), cause.clone())),
        Some(Verdict::Passed(_) | Verdict::Skipped(_)) | None => None,
    };
    let mut arrived = |member: &Member<'_>| member.assignment.version == version && has_arrived(cluster, member);
    let have_all_arrived = late_failure.is_none() && size > 0 && kept.len() == size && kept.iter().all(&mut arrived);
    let failed_election = match &primary_problem {
        Some(problem) if have_all_arrived && !good && !known_bad && is_election_over(cluster, &next, kept) => {
            Some((problem.to_string(), cause.clone()))
        }
        Some(_) | None => None,
    };
    if have_all_arrived && primary_problem.is_none() {
        if next.rollout.take().is_some() || !good {
            let message = format!("version {short} is rolled out: {size} of {size} instances are healthy");
            tell(EventKind::RolloutDone, message, &cause);
        }
        next.bad.retain(|bad| bad.version != version);
        match &mut next.good {
            Some(known) if known.version == version => {
                // A change of size or of the rules of change makes no new version, but whoever stops the group after
                // its removal needs the newest rules.
                if target.refused.is_none() {
                    (known.group, known.jobs) = (wanted.clone(), jobs_of_hooks(cluster.view, wanted));
                }
            }
            _ => {
                let (group, jobs) = (target.group.clone().into_owned(), jobs_of_hooks(cluster.view, wanted));
                next.previous = next.good.replace(GoodGroup { version, group, jobs, at: cluster.now });
            }
        }
    } else if let Some((reason, since)) = late_failure
        .or(lost_comparison)
        .or(failed_election)
        .or_else(|| failure(cluster, target, health_within(target, &next), all, canary).filter(|_| !good && !known_bad))
    {
        cause = since;
        let bad = Bad { version, stage: Stage::Health, reason, since: cluster.now, cause: cause.clone() };
        match next.good.as_mut().filter(|_| wanted.spec.update.rollback) {
            Some(good) => {
                if next.previous.is_some() {
                    good.at = cluster.now;
                }
                let message = format!("version {short} failed: {}; back to {}", bad.reason, good.version.short());
                tell(EventKind::RolledBack, message, &cause);
                next.rollout = Some(Rollout { version: good.version, since: cluster.now, cause: cause.clone() });
            }
            None => {
                let message = format!("version {short} failed: {}; there is no version to return to", bad.reason);
                tell(EventKind::Held, message, &cause);
            }
        }
        next.canary = None;
        next.bad.push(bad);
        let excess = next.bad.len().saturating_sub(limits::BAD_VERSIONS_KEPT);
        next.bad.drain(..excess);
    } else if kept.iter().any(|member| member.assignment.version != version) {
        let begun = next.rollout.as_ref().is_some_and(|rollout| rollout.version == version);
        if !begun && cluster.paused {
            hold_pause(cluster, &object, wanted, &short);
        } else if !begun {
            next.rollout = Some(Rollout { version, since: cluster.now, cause: cause.clone() });
            tell(EventKind::RolloutStarted, format!("rolling out version {short}"), &cause);
        }
    } else if kept.is_empty() && size == 0 {
        next.rollout = None;
    }
    // A trial that another version has interrupted is not passed.
    match trial::ends_at(&next).filter(|_| is_good(&next) || !wanted.spec.update.rollback) {
        Some(end) if end <= cluster.now => next.previous = None,
        Some(end) => cluster.plan.recheck(end),
        None => {}
    }
    report(cluster, &object, target, &next);
    if current.map_or(next != observed::Group::default(), |current| *current != next) {
        let changes = vec![Change::Put(Record::Group(name.clone(), Box::new(next)))];
        let mut planned = record(object, changes, format!("save the rollout status of group {name}"), &cause);
        planned.events = events;
        cluster.plan.actions.push(planned);
    }
}

/// Whether a group without a primary has had the time to choose one, since the last of its instances became healthy.
fn is_election_over(cluster: &mut Cluster<'_>, status: &observed::Group, members: &[Member<'_>]) -> bool {
    let began = members.iter().filter_map(Member::healthy_since).chain(status.without_primary_since).max();
    let due = began.unwrap_or(cluster.now).after(ELECTION_TIME);
    if cluster.now < due {
        cluster.plan.recheck(due);
    }
    cluster.now >= due
}

/// The jobs that a group's hooks name. Those in the group's folder stay in it when a link leads to another release.
fn jobs_of_hooks(view: &View, group: &desired::Group) -> BTreeMap<Name, desired::Job> {
    let jobs = group.spec.hooks.all().filter_map(|hook| {
        let job = view.jobs.get(&hook.job)?;
        let root = if job.root == group.root { group.folder() } else { &job.root };
        Some((hook.job.clone(), desired::Job { root: root.to_owned(), ..desired::Job::clone(job) }))
    });
    jobs.collect()
}

/// Whether an instance serves, so that a change may go on to the next.
pub(super) fn has_arrived(cluster: &mut Cluster<'_>, member: &Member<'_>) -> bool {
    let Some(due) = arrives_at(cluster.view, member) else { return false };
    if cluster.now < due {
        cluster.plan.recheck(due);
    }
    cluster.now >= due
}

/// When an instance that is healthy has been so for long enough to count; `None` when it is not healthy.
fn arrives_at(view: &View, member: &Member<'_>) -> Option<Time> {
    let since = member.healthy_since().filter(|_| member.is_available())?;
    let checked = member.endpoint.is_some_and(|(service, _)| has_checks(view, service));
    Some(since.after(if checked { Duration::ZERO } else { UNCHECKED_ARRIVES }))
}

/// How far a group has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Every instance is there, healthy for long enough, and of the version that the group is to have: the wanted one,
    /// or the last good one where that was refused.
    pub settled: bool,
    /// An instance without checks has run too briefly to tell that it works.
    pub watched: bool,
    /// Its version is rolled back if it goes on to crash.
    pub on_trial: bool,
    /// Why the wanted version was given up for the last good one.
    pub refused: Option<String>,
}

/// How far a group has come, for whoever waits for it.
pub fn standing(view: &View, roster: &Roster<'_>, name: &Name, now: Time) -> Progress {
    let Some(wanted) = view.groups.get(name) else {
        return Progress { settled: roster.members(name).is_empty(), watched: false, on_trial: false, refused: None };
    };
    let status = view.group_status.get(name).map(|status| &*status.value);
    // It will not come further by itself.
    let is_blocked = wanted.spec.after.iter().any(|first| once::has_failed(view, first));
    if wanted.spec.once {
        let result = once::result(view, name);
        let refused = match result {
            Some(once::RunOutcome::Failed(reason)) => Some(reason.to_owned()),
            Some(once::RunOutcome::Succeeded) | None => None,
        };
        return Progress { settled: is_blocked || result.is_some(), watched: false, on_trial: false, refused };
    }
    let target = Target::of(wanted, status);
    let members = roster.members(name);
    let has_come = |member: &Member<'_>| {
        let home = home::of(view, &wanted.spec, member.id, Some(member));
        home.is_none_or(|home| *home == member.assignment.node)
            && member.assignment.version == target.version
            && arrives_at(view, member).is_some_and(|due| due <= now)
    };
    // A version becomes the good one when all of it has arrived.
    let is_good = status.is_some_and(|status| {
        status.rollout.is_none() && status.good.as_ref().is_some_and(|good| good.version == target.version)
    });
    Progress {
        settled: is_blocked
            || members.len() == wanted.spec.size as usize
                && members.iter().all(has_come)
                && PrimaryState::problem_of_group(view, name).is_none()
                && (is_good || wanted.spec.size == 0),
        watched: members.iter().any(|member| trial::is_watched(view, status, member, now)),
        on_trial: is_good && wanted.spec.update.rollback && status.and_then(trial::ends_at).is_some(),
        refused: target.refused.map(|bad| bad.reason.clone()),
    }
}

/// A first version may have to initialise its data. A later one keeps the good version down for as long as it is awaited.
fn health_within(target: &Target<'_>, status: &observed::Group) -> Duration {
    let spec = &target.group.spec;
    if status.good.is_none() { TimeLimit::HealthWithin.of(spec) } else { spec.update.health_within.0 }
}

/// Why the target version has failed, when it has, and the chain that showed it.
fn failure(
    cluster: &mut Cluster<'_>,
    target: &Target<'_>,
    within: Duration,
    all: &[Member<'_>],
    canary: Option<&Member<'_>>,
) -> Option<(String, CauseId)> {
    let view = cluster.view;
    let coming = all.iter().chain(canary).filter(|member| {
        // That its node is gone or full says nothing of the version.
        !(member.lost || member.unreachable || condition::has_full_disk(view, &member.assignment.node))
            && member.assignment.version == target.version
            && member.assignment.goal == Goal::Run
            && !member.is_healthy()
    });
    for member in coming {
        let crashes = member.assignment.crashes;
        if crashes >= CRASHES_MAX {
            return Some(crashed(member));
        }
        // Waiting for Docker or for the image is no failure of the version.
        let (node, image) = (&member.assignment.node, member.assignment.workload.image());
        let Some(pulled) = image::ready_since(cluster.view, node, image) else { continue };
        // That its node is slow to start it says nothing of the version.
        let Some(started) = member.life().map(|life| life.since).or((crashes > 0).then_some(member.assignment.at))
        else {
            continue;
        };
        // One that was healthy and fails is counted from when it began to fail.
        let failing = member.endpoint.filter(|(_, endpoint)| endpoint.state == EndpointState::Failing);
        let since = failing.map_or(member.assignment.at.max(started), |(_, endpoint)| endpoint.since);
        let due = since.max(member.assignment.not_before).max(pulled).after(within);
        if cluster.now >= due {
            let how = ailing(member).map(|how| format!(": {how}")).unwrap_or_default();
            let reason = format!("{} is not healthy after {}{how}", member.id, span(within));
            return Some((reason, member.assignment.cause.clone()));
        }
        cluster.plan.recheck(due);
    }
    None
}

/// What is wrong with it, for people: the first check that fails, or how it ended.
fn ailing(member: &Member<'_>) -> Option<String> {
    let failing = member.endpoint.and_then(|(_, endpoint)| {
        let (label, status) = endpoint.checks.iter().find(|(_, status)| !status.passing)?;
        Some(format!("{label}: {}", status.output.lines().next().unwrap_or_default().trim()))
    });
    failing.or_else(|| ending(member))
}

fn hold_pause(cluster: &mut Cluster<'_>, object: &Ref, wanted: &desired::Group, short: &str) {
    let what = format!("roll out version {short}");
    if let Some(why) = wanted.spec.after.iter().find_map(|first| once::unfinished(cluster.view, first)) {
        return cluster.plan.held.push(Held { object: object.clone(), what, rule: Rule::After, why, until: None });
    }
    if let Some(other) = cluster.awaited.get(&object.name) {
        let why = format!("the canary of group/{other} comes first");
        return cluster.plan.held.push(Held { object: object.clone(), what, rule: Rule::After, why, until: None });
    }
    let Some(pause) = &cluster.view.pause else { return };
    cluster.plan.held.push(Held {
        object: object.clone(),
        what,
        rule: Rule::Pause,
        why: format!("paused: {}", pause.why),
        until: pause.until,
    });
    if let Some(until) = pause.until {
        cluster.plan.recheck(until);
    }
}

/// Says that a version is not tried again, or that it has failed and there is there is no version to return to.
fn report(cluster: &mut Cluster<'_>, object: &Ref, target: &Target<'_>, status: &observed::Group) {
    let stuck = || status.bad.iter().find(|bad| bad.version == target.version);
    let Some(bad) = target.refused.or_else(stuck) else { return };
    cluster.plan.held.push(Held {
        object: object.clone(),
        what: format!("roll out version {} again", bad.version.short()),
        rule: Rule::KnownBad,
        why: bad.reason.clone(),
        until: None,
    });
}
