//! Machines as nodes: what a controller needs to know of them, and the orders that they get.

use regrow_model::desired::NodeGoal;
use regrow_model::key::Change;
use regrow_model::machines::{MachinePhase, Market, Notice};
use regrow_model::{Kind, Name, Plan, Planned, Recorded, Ref, Standing, Time, View};
use regrow_plan::record;
use regrow_scheduler::member::leftovers;
use regrow_scheduler::node_goal::node_goal;
use std::collections::BTreeMap;

/// The node of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// Whether its agent is there.
    pub state: NodeState,
    /// What would be lost with the machine: `the data of db-0`.
    pub holds: Option<String>,
    /// What its agent has read in the instance's metadata.
    pub notice: Notice,
    /// The cluster has no record of it that must be removed.
    pub is_forgotten: bool,
}

/// Whether a node's agent is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// It has not joined yet, has ended, or has lost its lease.
    Absent,
    /// Gossip says that it has failed.
    Unreachable,
    /// It answers.
    Ready,
}

impl NodeFacts {
    /// Of a machine that has never been a node.
    pub const UNKNOWN: NodeFacts = NodeFacts {
        state: NodeState::Absent,
        holds: None,
        notice: Notice { interruption: None, rebalance: None },
        is_forgotten: true,
    };

    /// The facts about the nodes of these machines.
    pub fn of<'a>(view: &View, machines: impl Iterator<Item = &'a Name>) -> BTreeMap<Name, NodeFacts> {
        let mut holds = BTreeMap::new();
        for (id, data) in regrow_scheduler::data::all(view).filter(|(id, _)| view.groups.contains_key(&id.group)) {
            holds.insert(&data.node, format!("the data of {id}"));
        }
        for member in view.store_members.iter().flat_map(|store| &store.members) {
            holds.insert(&member.node, "a member of the store".to_owned());
        }
        let of = |name: &Name| NodeFacts {
            state: match view.nodes.contains_key(name) {
                false => NodeState::Absent,
                true if view.is_unreachable(name) => NodeState::Unreachable,
                true => NodeState::Ready,
            },
            holds: match view.nodes.get(name).is_some_and(|node| node.hosts_store) {
                true => Some("the store".to_owned()),
                false => holds.get(name).cloned(),
            },
            notice: view.notices.get(name).map(|notice| **notice).unwrap_or_default(),
            is_forgotten: has_left(view, name) && leftovers(view, name).is_empty(),
        };
        machines.map(|name| (name.clone(), of(name))).collect()
    }
}

/// Stops the nodes of machines that leave, and removes those of terminated machines from the cluster.
pub fn plan(view: &View, now: Time) -> Plan {
    let mut plan = Plan { held: super::pending::pending(view, now).collect(), ..Plan::default() };
    for (name, machine) in view.machine_states.values().flat_map(|state| &state.machines) {
        let stop =
            |why| node_goal(view, name, Some(NodeGoal::Stop), Some(why), &machine.cause, now).unwrap_or_default();
        let is_node = view.nodes.contains_key(name);
        let recorded = match machine.phase {
            MachinePhase::Leaving if is_node => stop("its machine is retired"),
            MachinePhase::Terminated if !is_node && view.is_lost(name) && !has_left(view, name) => stop("terminated"),
            MachinePhase::Terminated if has_left(view, name) => Recorded {
                changes: leftovers(view, name).into_iter().map(Change::Delete).collect(),
                events: Vec::new(),
            },
            _ => continue,
        };
        if !recorded.changes.is_empty() {
            let why = format!("its machine is {}", machine.phase);
            let planned = record(Ref::new(Kind::Node, name), recorded.changes, why, &machine.cause);
            plan.actions.push(Planned { events: recorded.events, ..planned });
        }
    }
    plan
}

/// Whether a node is a spot instance of a group. No other node asks the instance metadata service for notices.
pub fn watches_notices(view: &View, node: &Name) -> bool {
    // A worker does not get the states of groups.
    if view.is_worker(node) {
        let has_spot_tag = |tags: &BTreeMap<String, String>| tags.get("market") == Some(&Market::Spot.to_string());
        return view.tags(node).is_some_and(|tags| tags.contains_key("subnet") && has_spot_tag(tags));
    }
    view.machine_states.values().any(|state| state.machines.get(node).is_some_and(|it| it.market == Market::Spot))
}

fn has_left(view: &View, node: &Name) -> bool {
    !view.nodes.contains_key(node) && view.members.get(node).is_none_or(|member| member.standing == Standing::Left)
}
