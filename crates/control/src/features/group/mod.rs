//! The group planner: keeps groups at their size, and changes them a step at a time.
//!
//! Flow: for each group the target version is found (`target`), its status is brought up to date (`status`), and
//! each of its instances is taken one step on (`turn`). It writes assignments, group statuses and removals; the
//! instance planner of the node does what the assignments say.
//!
//! Guarantees: at most one assignment a slot; a slot keeps its port from life to life; a planned change takes at most
//! `max_unavailable` out of service, counting what is out already, and waits until what it brought is healthy; an
//! instance is told to stop only when every template that reads its service has loaded a set without it and `drain`
//! has passed; what is dead is replaced, held by nothing but its backoff.
//!
//! Assumptions: the records of an instance are written by one transaction at a time, and nothing is planned for it
//! while one is under way. Two instances may be; so each decision is one that holds whichever of the others of the
//! same plan come about.
//!
//! Caveats: an instance that has been told to drain is not taken back when the reason goes away; it is stopped and
//! its slot starts afresh.

mod assign;
pub mod at_most_one;
mod balance;
mod canary;
mod cluster;
mod crash;
mod exchange;
mod halt;
mod home;
mod keep;
mod leave;
pub(crate) mod once;
pub mod one_off;
mod placement;
mod pool;
mod ready;
pub(crate) mod room;
mod run_once;
mod status;
mod substitute;
pub(crate) mod target;
mod trial;
mod turn;
mod workload;

pub(crate) use status::standing;
pub(crate) use substitute::uses_port;
pub(crate) use target::Target;

use super::service::endpoint;
use super::{Roster, member, record};
use cluster::Cluster;
use placement::Placements;
use pool::Pools;
use ready::Ready;
use regrow_model::desired::NodeGoal;
use regrow_model::key::{Change, Key};
use regrow_model::observed::Phase;
use regrow_model::{CauseId, InstanceId, Kind, Name, Plan, Ref, Standing, Time, View, observed};
use std::collections::BTreeMap;
use std::time::Duration;
use turn::Turn;

/// How long a `per_node` slot waits for its lost node. Gossip tries to reach a failed member for as long.
const PARKED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// What should become of the groups: records only.
pub fn plan(view: &View, now: Time) -> Plan {
    let roster = Roster::of(view);
    if let Some(halt) = &view.halt {
        return halt::plan(view, &roster, halt, now);
    }
    let paused = view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now));
    let mut cluster = Cluster {
        view,
        now,
        roster: &roster,
        places: Placements::of(view, now),
        pools: Pools::of(view),
        ready: Ready::of(view, &roster),
        paused,
        awaited: super::canary::awaited(view),
        urgent: Vec::new(),
        plan: Plan::default(),
    };
    for (name, wanted) in &view.groups {
        cluster.places.begin();
        cluster.paused = paused || wanted.spec.after.iter().any(|object| once::unfinished(view, object).is_some());
        if !keep::as_assigned(&mut cluster, name) {
            Turn::of(&mut cluster, name, wanted).take();
        }
    }
    let removed = roster.groups().filter(|(name, _)| !view.groups.contains_key(*name));
    for (name, members) in removed {
        if keep::as_assigned(&mut cluster, name) {
            continue;
        }
        for member in members {
            leave::remove(&mut cluster, member, 0, "its group was removed", None);
        }
    }
    expire_parked(&mut cluster);
    forget(&mut cluster);
    let mut plan = cluster.plan;
    cluster.urgent.append(&mut plan.actions);
    plan.actions = cluster.urgent;
    plan
}

/// Removes the parked slots whose node has not come back.
fn expire_parked(cluster: &mut Cluster<'_>) {
    let (view, roster) = (cluster.view, cluster.roster);
    for member in roster.parked.iter().filter(|member| view.left_alone(&Ref::instance(member.id)).is_none()) {
        let Some(lost_at) = view.members.get(&member.assignment.node).and_then(|node| node.confirmed) else { continue };
        match lost_at.after(PARKED_FOR) {
            due if cluster.now < due => cluster.plan.recheck(due),
            _ => leave::remove(cluster, member, 0, "its node has not come back", None),
        }
    }
}

/// Removes what is left of objects that nobody wants any more: statuses of groups that are gone, and records of
/// instances that lost their assignment while a process of theirs was still there.
fn forget(cluster: &mut Cluster<'_>) {
    let (view, now, roster) = (cluster.view, cluster.now, cluster.roster);
    for (name, status) in &view.group_status {
        if !view.groups.contains_key(name) && roster.members(name).is_empty() {
            let object = Ref::new(Kind::Group, name);
            let Some(cause) = last_cause(status).filter(|_| view.left_alone(&object).is_none()) else { continue };
            let changes = vec![Change::Delete(Key::Group(name.clone()))];
            cluster.plan.actions.push(record(object, changes, format!("group {name} is gone"), cause));
        }
    }
    let is_gone = |name: &&Name| !view.groups.contains_key(*name) && roster.members(name).is_empty();
    for name in view.governor.keys().filter(is_gone) {
        let (object, changes) = (Ref::new(Kind::Group, name), vec![Change::Delete(Key::Governor(name.clone()))]);
        if view.left_alone(&object).is_none() {
            let why = format!("forget the budget of group {name}");
            cluster.plan.actions.push(record(object, changes, why, &CauseId::new(now, 0)));
        }
    }
    let is_alive = |node: &Name| {
        let alive = |member: &observed::Member| member.standing == Standing::Alive;
        view.nodes.contains_key(node) || view.members.get(node).is_some_and(|member| alive(member))
    };
    let gone = view.node_goals.iter().filter(|(name, wanted)| wanted.goal != NodeGoal::Drain && !is_alive(name));
    for (name, wanted) in gone {
        let changes = member::leftovers(view, name).into_iter().map(Change::Delete).collect();
        let why = format!("node {name} has left the cluster");
        cluster.plan.actions.push(record(Ref::new(Kind::Node, name), changes, why, &wanted.cause));
    }
    let mut left: BTreeMap<&InstanceId, (&CauseId, Vec<Change>)> = BTreeMap::new();
    for (id, instance) in &roster.orphans {
        if instance.phase == Phase::Exited || view.is_lost(&instance.node) {
            let changes = vec![Change::Delete(Key::Instance((*id).clone()))];
            left.insert(id, (&instance.cause, changes));
        }
    }
    for (id, service, found) in &roster.leftovers {
        let process =
            view.instances.get(*id).is_some_and(|seen| seen.phase != Phase::Exited && !view.is_lost(&seen.node));
        if !process {
            let (_, changes) = left.entry(id).or_insert((&found.cause, Vec::new()));
            endpoint::delete(changes, service, id, &found.cause, now);
        }
    }
    left.retain(|id, _| view.left_alone(&Ref::instance(id)).is_none());
    for (id, (cause, changes)) in left {
        cluster.plan.actions.push(record(Ref::instance(id), changes, format!("{id} is gone"), cause));
    }
}

/// The chain that a group's status belongs to.
fn last_cause(status: &observed::Group) -> Option<&CauseId> {
    let rollout = status.rollout.as_ref().map(|rollout| &rollout.cause);
    let good = || status.good.as_ref().map(|good| &good.group.cause);
    rollout.or_else(good).or_else(|| status.bad.last().map(|bad| &bad.cause))
}

#[cfg(test)]
mod tests;
