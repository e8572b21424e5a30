//! A planned stop of a primary: which replica is to take over, and how long the stop waits for that.

use super::cluster::Cluster;
use crate::instance;
use crate::roster::Member;
use regrow_model::desired::{Assignment, Goal};
use regrow_model::observed::{HookState, Moment};
use regrow_model::{InstanceId, Time, View};

/// The state of a switchover.
pub(super) enum SwitchoverState {
    /// The old primary keeps running, at most until this time.
    Running { until: Time },
    /// Another instance is the primary.
    Done,
    /// Its job has failed, or its time is over. The program has to deal with the stop by itself.
    Failed,
}

/// The assignment that begins the stop of a primary. `members`: those of its group. `stays`: whether an instance keeps running.
///
/// Without a successor it stops at once: while it is out of rotation and still runs, no instance can take its connections.
pub fn stop_primary(
    view: &View,
    primary: &Member<'_>,
    members: &[Member<'_>],
    stays: impl Fn(&InstanceId) -> bool,
) -> Assignment {
    let successor = successor(view, primary, members, stays);
    let goal = if successor.is_some() { Goal::Drain } else { Goal::Stop };
    Assignment { goal, successor, ..Assignment::clone(primary.assignment) }
}

impl SwitchoverState {
    /// That of an instance with a successor. Its job is never cut short by a change of the roles: it may have more to do.
    pub(super) fn of(cluster: &Cluster<'_>, old: &Member<'_>) -> SwitchoverState {
        let Some(hook) = instance::hook(cluster.view, old, Moment::Switchover) else { return SwitchoverState::Failed };
        let until = old.assignment.at.after(hook.within.0);
        let members = cluster.roster.members(&old.id.group);
        let has_new_primary = members.iter().any(|other| other.id != old.id && other.is_primary());
        match old.life().and_then(|life| life.hooks.get(&Moment::Switchover)) {
            Some(HookState::Succeeded) if has_new_primary => SwitchoverState::Done,
            Some(HookState::Failed) => SwitchoverState::Failed,
            Some(HookState::Succeeded | HookState::Waits) | None if cluster.now >= until => SwitchoverState::Failed,
            Some(HookState::Succeeded | HookState::Waits) | None => SwitchoverState::Running { until },
        }
    }
}

/// The replica to promote. `None`: the group has no `hooks.switchover`, or no replica that stays.
fn successor(
    view: &View,
    primary: &Member<'_>,
    members: &[Member<'_>],
    stays: impl Fn(&InstanceId) -> bool,
) -> Option<InstanceId> {
    let group = &view.groups.get(&primary.id.group)?.spec;
    instance::hook(view, primary, Moment::Switchover)?;
    // If the group shrinks, the slots above its size are leaving too.
    let is_shrinking = group.placement.per_node.is_none() && members.len() > (group.size + group.max_surge()) as usize;
    let kept = if is_shrinking { &members[..group.size as usize] } else { members };
    let replicas = kept.iter().filter(|member| member.is_available() && !member.is_primary());
    // One that has to stop soon would need a second switchover.
    let stops_soon = |member: &&Member<'_>| {
        let is_drained = view.node_goals.contains_key(&member.assignment.node);
        (is_drained, member.assignment.version == primary.assignment.version)
    };
    replicas.filter(|member| stays(member.id)).min_by_key(stops_soon).map(|member| member.id.clone())
}
