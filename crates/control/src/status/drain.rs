//! What draining a node does to the instances there.

use regrow_model::{InstanceId, Name, View, spec};
use regrow_scheduler::group::room::Bookings;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An instance on a node that is to be drained.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Drained {
    /// The instance.
    pub instance: InstanceId,
    /// What happens to it.
    pub effect: Effect,
    /// It stops, and its group has no healthy instance on another node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_group_down: bool,
}

/// What happens to an instance when its node is drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// It moves to another node.
    Moves,
    /// It stops until the node is ready again: its data is there.
    Stops,
    /// It stops until another node may run it: none may now.
    Waits,
    /// It stays: its group has `placement.per_node`.
    Stays,
}

/// What draining a node does to each instance there.
pub fn drained(view: &View, node: &Name) -> Vec<Drained> {
    let here = view.assignments.on(node);
    let mut room = Bookings::of(view);
    // Takes room on the first node that has it, so that the next instance does not count on the same.
    let mut finds_place = |spec: &spec::Group| {
        let mut others = view.nodes.keys().filter(|other| *other != node && !view.node_goals.contains_key(*other));
        let is_allowed = |other| spec.placement.allows(other, view.tags(other).unwrap_or(&Default::default()));
        let found = others.find(|other| is_allowed(other) && room.has_room(other, spec));
        found.inspect(|other| room.add(other, spec)).is_some()
    };
    let mut effect = |id: &InstanceId| match view.groups.get(&id.group).map(|group| &group.spec) {
        Some(spec) if spec.placement.per_node.is_some() => Effect::Stays,
        Some(spec) if spec.has_data() => Effect::Stops,
        Some(spec) if !finds_place(spec) => Effect::Waits,
        _ => Effect::Moves,
    };
    let serves_elsewhere =
        |group| view.assignments_of(group).any(|(id, assignment)| assignment.node != *node && view.is_healthy(id));
    let drained = here.map(|(id, _)| {
        let effect = effect(id);
        let takes_group_down = matches!(effect, Effect::Stops | Effect::Waits) && !serves_elsewhere(&id.group);
        Drained { instance: id.clone(), effect, takes_group_down }
    });
    drained.collect()
}
