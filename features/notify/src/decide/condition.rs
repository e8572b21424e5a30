//! Problems that are states and not events, and whether the problem of an incident still exists.

use super::runs::FailedRuns;
use super::signal::Signal;
use super::{ClusterState, Incident, outage};
use regrow_app_planner::{Deploy, is_of_preview};
use regrow_control::doctor::resources::Capacity;
use regrow_model::observed::WorldErrorKind;
use regrow_model::plan::{Held, Rule};
use regrow_model::primary::PrimaryState;
use regrow_model::registry::{Checks, Health};
use regrow_model::spec::{Destination, NotifyTarget, Topic};
use regrow_model::{Kind, Ref, View};
use regrow_plan::Problem;
use std::time::Duration;

/// A disk with less free space counts as full.
const DISK_FREE_PERCENT_MIN: u64 = 5;

/// A job that fails again after so long is a new incident. It is less than a day, so a nightly job is reported each night.
const JOB_FAILURE_KEPT: Duration = Duration::from_secs(12 * 3_600);

/// The state of an incident's problem.
pub(super) enum Condition {
    /// It exists, or nothing is known yet.
    Present,
    /// It is gone.
    Cleared,
    /// There is nothing to wait for: the incident is forgotten without another message.
    Expired,
}

pub(super) fn of(
    incident: &Incident,
    target: &NotifyTarget,
    runs: &FailedRuns,
    problems: &[Problem],
    facts: &ClusterState<'_>,
) -> Condition {
    let ClusterState { view, readings, .. } = facts;
    let Ref { kind, name } = &incident.object;
    let is_present = match incident.topic {
        Topic::NodeLost => view.is_unreachable(name),
        Topic::DiskFull if *kind == Kind::Cluster => readings.is_store_full.unwrap_or(true),
        Topic::DiskFull => view.tags(name).is_some() && readings.disks.get(name).is_none_or(is_full),
        Topic::JobFailed => return of_job(incident, target, runs, facts),
        Topic::Held if *kind == Kind::Cluster => {
            // A lost node keeps these from opening an incident, but does not end one.
            held(facts).is_some() || facts.held.iter().any(|held| matches!(held.rule, Rule::Placement | Rule::Data))
        }
        Topic::Failed if incident.is_overflow() && !runs.is_empty() && !is_stale(incident, facts) => true,
        Topic::Failed | Topic::Held | Topic::RolledBack => is_unhealthy(view, problems, &incident.object),
        Topic::Drift => view.app_states.get(name).is_some_and(|state| !state.drift.is_empty()),
        Topic::Healed | Topic::Deployed => false,
    };
    if is_present { Condition::Present } else { Condition::Cleared }
}

/// The full disks, or else a store that has reached its quota.
pub(super) fn full_disks(facts: &ClusterState<'_>) -> Vec<Signal> {
    let signal = |kind, name, text| Signal::new(Topic::DiskFull, Ref::new(kind, name), text, facts.now);
    let mut signals = Vec::new();
    for (node, disk) in &facts.readings.disks {
        if is_full(disk) && facts.view.tags(node).is_some() {
            let text = format!("{} of {} MiB are free for the data folder", disk.free >> 20, disk.total >> 20);
            signals.push(signal(Kind::Node, node, text));
        }
    }
    if signals.is_empty() && facts.readings.is_store_full == Some(true) {
        signals.push(signal(
            Kind::Cluster,
            facts.cluster,
            "the store refuses writes: see `regrow store status`".into(),
        ));
    }
    signals
}

/// The first change that a safety limit holds back.
pub(super) fn held<'a>(facts: &ClusterState<'a>) -> Option<&'a Held> {
    facts.held.iter().find(|held| match held.rule {
        Rule::Freeze | Rule::Budget | Rule::MinHealthy | Rule::UnknownRecord => true,
        Rule::Placement | Rule::Data => !facts.view.members.keys().any(|node| facts.view.is_unreachable(node)),
        // These are intended, or follow from a failure that has its own incident.
        Rule::Pause
        | Rule::After
        | Rule::Drain
        | Rule::SecondSource
        | Rule::Quarantine
        | Rule::Guard
        | Rule::Wave
        | Rule::Backoff
        | Rule::KnownBad
        | Rule::Image => false,
    })
}

fn of_job(incident: &Incident, target: &NotifyTarget, runs: &FailedRuns, facts: &ClusterState<'_>) -> Condition {
    let job = &incident.object.name;
    let has_succeeded = facts.readings.last_success.get(job).is_some_and(|at| *at > incident.last_failure);
    if !facts.view.jobs.contains_key(job) || has_succeeded && !runs.has(job) {
        return Condition::Cleared;
    }
    // An alert in PagerDuty stays open until it is resolved, and reminders need their incident.
    let may_expire = target.remind_every.is_none() && !matches!(target.destination(), Some(Destination::PagerDuty(_)));
    // Some parameters never come again, such as a commit or a typing error.
    let is_abandoned = has_succeeded && !runs.is_scheduled(job, facts.view);
    if (may_expire || is_abandoned) && is_stale(incident, facts) { Condition::Expired } else { Condition::Present }
}

fn is_stale(incident: &Incident, facts: &ClusterState<'_>) -> bool {
    facts.now.since(incident.last_failure) > JOB_FAILURE_KEPT
}

/// The objects of the spec that can have an incident, and the nodes.
fn objects(view: &View) -> impl Iterator<Item = Ref> {
    let groups = view.groups.keys().chain(view.machine_states.keys()).map(|name| Ref::new(Kind::Group, name));
    let services = view.registrations.services().filter_map(|name| name.parse().ok());
    groups
        .chain(services.map(|name| Ref::new(Kind::Service, &name)))
        .chain(view.templates.keys().map(|name| Ref::new(Kind::Template, name)))
        .chain(view.routes.keys().map(|name| Ref::new(Kind::Route, name)))
        .chain(view.apps.keys().map(|name| Ref::new(Kind::Deploy, name)))
        .chain(view.pools.keys().map(|name| Ref::new(Kind::Pool, name)))
        .chain(view.nodes.keys().chain(view.members.keys()).map(|name| Ref::new(Kind::Node, name)))
        .filter(|object| !is_of_preview(view, object))
}

fn is_full(disk: &Capacity) -> bool {
    disk.free < disk.total / 100 * DISK_FREE_PERCENT_MIN
}

/// Whether an object has a problem, or else a state that is not as wanted.
fn is_unhealthy(view: &View, problems: &[Problem], object: &Ref) -> bool {
    if problems.iter().any(|problem| problem.object == *object) {
        return true;
    }
    let name = &object.name;
    let fail = |checks: &Checks| checks.values().any(|check| check.status != Health::Passing);
    match object.kind {
        Kind::Group if let Some(state) = view.machine_states.get(name) => {
            state.machines.values().filter(|it| it.serves()).count() < state.target as usize
        }
        Kind::Group if PrimaryState::problem_of_group(view, name).is_some() => true,
        Kind::Group => view.groups.get(name).is_some_and(|group| {
            view.assignments_of(name).filter(|(id, _)| view.is_healthy(id)).count() < group.spec.size as usize
        }),
        Kind::Service => {
            view.registrations.of(name.as_str()).any(|(_, endpoint)| fail(&endpoint.checks))
                || outage::is_service_down(view, name)
        }
        // The loss of a node ends its reports, and not its problems.
        Kind::Node if view.is_unreachable(name) => true,
        Kind::Node => {
            let docker = view.images.get(name).and_then(|images| images.no_docker.as_ref());
            docker.is_some_and(|error| error.kind != WorldErrorKind::NotFound)
                || view.registered_nodes.iter().any(|(id, node)| id.to_name() == *name && fail(&node.checks))
        }
        Kind::Image => {
            let mut images = view.images.values().flat_map(|node| &node.images);
            images.any(|(pinned, image)| image.failure.is_some() && Ref::image(pinned) == *object)
        }
        // The incident that collects what exceeds the limit.
        Kind::Cluster => objects(view).any(|object| is_unhealthy(view, problems, &object)),
        Kind::Deploy => Deploy::of(view, name).is_ok_and(Deploy::is_failing),
        Kind::Pool | Kind::Template | Kind::Route => false,
        Kind::Instance | Kind::Job | Kind::Schedule | Kind::Secret | Kind::Cache => false,
    }
}
