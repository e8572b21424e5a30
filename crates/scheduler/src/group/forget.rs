//! Removing the records of groups, instances and nodes that are gone.

use super::cluster::Cluster;
use super::leave;
use crate::governor::budget;
use crate::member;
use crate::service::endpoint;
use regrow_model::desired::NodeGoal;
use regrow_model::key::{Change, Key};
use regrow_model::observed::Phase;
use regrow_model::{CauseId, InstanceId, Kind, Name, Planned, Ref, Standing, View, observed};
use regrow_plan::record;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a `per_node` slot waits for its lost node. Gossip tries to reach a failed member for as long.
const PARKED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Removes the parked slots whose node has not come back.
pub(super) fn parked(cluster: &mut Cluster<'_>) {
    let (view, roster) = (cluster.view, cluster.roster.clone());
    for member in &roster.parked {
        let Some(lost_at) = view.members.get(&member.assignment.node).and_then(|node| node.confirmed) else { continue };
        match lost_at.after(PARKED_FOR) {
            due if cluster.now < due => cluster.plan.recheck(due),
            _ => leave::remove(cluster, member, 0, "its node has not come back", None),
        }
    }
}

/// Removes the status and the budget of a group that has neither a spec nor members.
pub(super) fn group(cluster: &mut Cluster<'_>, name: &Name) {
    let mut delete = |key, why: String, cause: &CauseId| {
        cluster.plan.actions.push(record(Ref::new(Kind::Group, name), vec![Change::Delete(key)], why, cause));
    };
    if let Some(cause) = cluster.view.group_status.get(name).and_then(|status| last_cause(status)) {
        delete(Key::Group(name.clone()), format!("group {name} is gone"), cause);
    }
    if let Some(until) = budget::shared_until(cluster.view, name).filter(|until| *until > cluster.now) {
        cluster.plan.recheck(until);
    } else if cluster.view.governor.contains_key(name) {
        delete(
            Key::Governor(name.clone()),
            format!("forget the budget of group {name}"),
            &CauseId::new(cluster.now, 0),
        );
    }
}

/// Removes the records of instances that lost their assignment while a process of theirs was still there.
pub(super) fn instances(cluster: &mut Cluster<'_>) {
    let (view, now, roster) = (cluster.view, cluster.now, &cluster.roster);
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
    for (id, (cause, changes)) in left {
        cluster.plan.actions.push(record(Ref::instance(id), changes, format!("{id} is gone"), cause));
    }
}

/// Removes the records of nodes that were told to leave, and have.
pub(super) fn nodes(view: &View) -> impl Iterator<Item = Planned> {
    let is_alive = |node: &Name| {
        let alive = |member: &observed::Member| member.standing == Standing::Alive;
        view.nodes.contains_key(node) || view.members.get(node).is_some_and(|member| alive(member))
    };
    let gone = view.node_goals.iter().filter(move |(name, wanted)| wanted.goal != NodeGoal::Drain && !is_alive(name));
    gone.map(|(name, wanted)| {
        let changes = member::leftovers(view, name).into_iter().map(Change::Delete).collect();
        record(Ref::new(Kind::Node, name), changes, format!("node {name} has left the cluster"), &wanted.cause)
    })
}

/// The chain that a group's status belongs to.
fn last_cause(status: &observed::Group) -> Option<&CauseId> {
    let rollout = status.rollout.as_ref().map(|rollout| &rollout.cause);
    let good = || status.good.as_ref().map(|good| &good.group.cause);
    rollout.or_else(good).or_else(|| status.bad.last().map(|bad| &bad.cause))
}
