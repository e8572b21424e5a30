//! Groups with `at_most_one`: a node that loses its lease stops their instances, and the leader waits for that.
//!
//! The node counts from the time at which it sent its last successful renewal, and the leader from the time at which it saw the
//! lease end. Each uses its own clock, so the clocks need not agree.

use crate::roster::Member;
use regrow_model::observed::Phase;
use regrow_model::{InstanceId, Name, Time, View, spec};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time that the leader waits beyond `stop.grace`, for a slow node and for SIGKILL to take effect.
const MARGIN: Duration = Duration::from_secs(3);

/// Whether a group has `at_most_one`.
pub fn is_set(view: &View, group: &Name) -> bool {
    view.groups.get(group).is_some_and(|group| group.spec.at_most_one)
}

/// The instances that a node must stop when its lease ends, and how.
pub fn on_node(view: &View, node: &Name) -> BTreeMap<InstanceId, spec::Stop> {
    let instances = view.active_assignments_on(node).filter_map(|(id, _)| {
        let group = view.groups.get(&id.group).filter(|group| group.spec.at_most_one)?;
        Some((id.clone(), group.spec.stop.clone()))
    });
    instances.collect()
}

/// A node that may still run an instance of the slot, and when it has surely stopped it. `None`: the slot may start.
pub(crate) fn awaited<'a>(
    view: &'a View,
    group: &spec::Group,
    before: Option<&Member<'_>>,
    now: Time,
) -> Option<(&'a Name, Time)> {
    let has_ended = before.and_then(|member| member.instance).is_some_and(|seen| seen.phase == Phase::Exited);
    if !group.at_most_one || has_ended {
        return None;
    }
    // The records of a lost slot can be removed, so any absent node counts.
    let absent = view.members.iter().filter(|(node, member)| member.agent && !view.nodes.contains_key(*node));
    let stopped = absent.map(|(node, _)| {
        let lease_end = view.local.lease_ends.get(node).unwrap_or(&view.local.started);
        (node, lease_end.after(group.stop.grace.0 + MARGIN))
    });
    stopped.filter(|(_, at)| *at > now).max_by_key(|(_, at)| *at)
}
