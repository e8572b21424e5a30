//! Whether the current release works. A verdict covers only the objects that a release changes, but an app also changes
//! by its secrets, and can be down when the same files are deployed again.

use super::deploy::Deploy;
use super::health::{self, CRASHES_MAX, Health, UNCHECKED_WATCH};
use regrow_model::app::{Commit, Verdict};
use regrow_model::{Kind, Name, Time, View, desired};
use regrow_scheduler::group::awaited_replica;
use regrow_scheduler::instance::status::instance;
use regrow_scheduler::lifecycle::slow_loop;
use std::time::Duration;

/// The time that a group which is down gets beyond its `health_within`, for its node to fetch the files.
const RECOVERY_GRACE: Duration = Duration::from_secs(30);

impl<'a> Deploy<'a> {
    /// The state of the current release's objects. During another rollout it is healthy: that one has its own verdict.
    pub fn health(self, now: Time) -> Health {
        let current = self.state.current.as_ref().and_then(|current| self.state.commit(&current.commit));
        let Some(commit) = current.filter(|_| self.state.rollout.is_none()) else { return Health::Healthy };
        let groups = self.running_groups().map(|(name, wanted)| of_group(self.view, name, wanted, commit, now));
        let templates = self
            .current_names(Kind::Template)
            .filter(|name| self.view.templates.get(*name).is_some_and(|template| !template.secrets.is_empty()))
            .map(|name| health::of_template(self.view, name, Duration::ZERO, now));
        health::worst(groups.chain(templates))
    }

    /// A line for each group that has rejected its newest version, or whose instances all keep exiting.
    pub(super) fn failing_groups(self) -> impl Iterator<Item = String> {
        let view = self.view;
        self.running_groups().filter(move |_| self.state.rollout.is_none()).filter_map(move |(name, wanted)| {
            let status = view.group_status.get(name)?;
            if let Some(bad) = status.bad.iter().find(|bad| bad.version == wanted.version()) {
                let secret = health::new_secret(view, name).unwrap_or_default();
                return Some(format!("group/{name}: {}{secret}", bad.reason));
            }
            let crashes = view.assignments_of(name).map(|(_, assignment)| assignment.crashes).min()?;
            (crashes >= CRASHES_MAX).then(|| crash_loop(name, crashes))
        })
    }

    /// A line for each database whose update waits for an absent replica.
    pub fn postponed_updates(self) -> impl Iterator<Item = String> {
        self.running_groups().filter_map(move |(name, _)| {
            let replica = awaited_replica(self.view, name)?;
            Some(format!("the update of group/{name} waits until {replica} is back"))
        })
    }

    /// The groups that should run and have no healthy instance.
    pub fn groups_down(self, now: Time) -> Vec<Name> {
        let view = self.view;
        let is_up =
            |name: &Name| view.assignments_of(name).any(|(id, assigned)| instance(view, id, assigned, now).healthy);
        self.running_groups().map(|(name, _)| name).filter(|name| !is_up(name)).cloned().collect()
    }

    pub(super) fn running_groups(self) -> impl Iterator<Item = (&'a Name, &'a desired::Group)> {
        let groups =
            self.current_names(Kind::Group).filter_map(move |name| Some((name, &*self.view.groups.get(name)?.value)));
        groups.filter(|(_, wanted)| wanted.spec.size > 0)
    }

    fn current_names(self, kind: Kind) -> impl Iterator<Item = &'a Name> {
        self.current().objects.keys().filter(move |object| object.kind == kind).map(|object| &object.name)
    }
}

fn of_group(view: &View, name: &Name, wanted: &desired::Group, commit: &Commit, now: Time) -> Health {
    let status = view.group_status.get(name);
    let good = status.and_then(|status| status.good.as_ref()).filter(|good| good.version == wanted.version());
    let Some(good) = good else { return health::of_group(view, name, commit.at, now) };
    let previous = status.and_then(|status| status.previous.as_ref());
    let has_new_secrets = previous.is_some_and(|previous| previous.group.secrets != wanted.secrets);
    // A release that has changed other groups does not wait for this group's node.
    let is_away = |node: &Name| view.is_unreachable(node) || view.is_lost(node);
    let needs_no_wait = view
        .assignments_of(name)
        .any(|(id, assigned)| is_away(&assigned.node) || instance(view, id, assigned, now).healthy);
    if needs_no_wait && !has_new_secrets && commit.verdict != Verdict::Unchanged {
        return Health::Healthy;
    }
    // Each crash of a new version moves `good.at`.
    let has_crashed = view.assignments_of(name).any(|(_, assignment)| assignment.crashes > 0);
    let is_unproven = has_crashed || slow_loop::is_unchecked(view, &wanted.spec);
    if has_new_secrets && is_unproven && now < good.at.after(UNCHECKED_WATCH) {
        return Health::Waiting(format!("group/{name} runs with its new secrets so far"));
    }
    of_best_instance(view, name, wanted, commit.at, now)
}

/// One working instance is enough: the node of another one may be away.
fn of_best_instance(view: &View, name: &Name, wanted: &desired::Group, since: Time, now: Time) -> Health {
    let is_overdue = now >= since.after(wanted.spec.update.health_within.0).after(RECOVERY_GRACE);
    let down = if is_overdue { Health::Failed } else { Health::Waiting };
    let instances = view.assignments_of(name).map(|(id, assignment)| {
        let status = instance(view, id, assignment, now);
        let has_exited_since = assignment.crashes >= CRASHES_MAX && assignment.at >= since;
        let has_started = view.instances.get(id).is_some_and(|seen| seen.error.is_none());
        let is_unchecked = slow_loop::is_unchecked(view, &wanted.spec);
        if has_exited_since && has_started && (is_unchecked || !status.healthy) {
            Health::Failed(crash_loop(name, assignment.crashes) + &health::last_lines(view, name, assignment.version))
        } else if view.is_healthy(id) && assignment.crashes > 0 && is_unchecked {
            Health::Waiting(format!("group/{name}: {id} was restarted, and has no check that shows whether it works"))
        } else if status.healthy {
            Health::Healthy
        } else {
            let reason = status.reason.map(|reason| format!(": {reason}")).unwrap_or_default();
            down(format!("group/{name}: {id} is {}{reason}", status.state))
        }
    });
    instances.min().unwrap_or_else(|| down(format!("group/{name} has no instance; see `regrow explain group/{name}`")))
}

fn crash_loop(group: &Name, crashes: u32) -> String {
    format!("group/{group} exited {crashes} times in a row; see `regrow logs {group}`")
}
