//! What the store says of one group.

use super::nodes::NodeFacts;
use regrow_model::machines::MachineGroupState;
use regrow_model::{Entry, Name, Time, View, desired};
use std::collections::BTreeMap;

/// What a round needs of the view.
#[derive(Clone, Debug)]
pub struct GroupView {
    /// The cluster's name.
    pub cluster: Name,
    /// The group's name.
    pub group: Name,
    /// `None`: it has left the spec.
    pub wanted: Option<Entry<desired::MachineGroup>>,
    /// `None`: it is new.
    pub state: Option<Entry<MachineGroupState>>,
    /// The nodes of its machines.
    pub nodes: BTreeMap<Name, NodeFacts>,
    /// Planned changes are paused. What is lost is still replaced.
    pub is_paused: bool,
}

impl GroupView {
    /// `None`: there is no such group, or the cluster is being stopped.
    pub fn of(view: &View, group: &Name, now: Time) -> Option<GroupView> {
        if view.left_alone(&regrow_model::Ref::new(regrow_model::Kind::Group, group)).is_some() {
            return None;
        }
        let (wanted, state) = (view.machine_groups.get(group).cloned(), view.machine_states.get(group).cloned());
        let machines = state.iter().flat_map(|state| state.machines.keys());
        let facts = GroupView {
            cluster: view.cluster.as_ref()?.name.clone(),
            group: group.clone(),
            nodes: NodeFacts::of(view, machines),
            is_paused: view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now)),
            wanted,
            state,
        };
        (view.halt.is_none() && (facts.wanted.is_some() || facts.state.is_some())).then_some(facts)
    }
}
