//! The facts about nodes that placement uses.

use crate::condition::{self, Fitness};
use regrow_model::desired::{Goal, NodeGoal};
use regrow_model::observed::Phase;
use regrow_model::{Digest, InstanceId, Name, Time, View, spec};
use std::collections::BTreeSet;
use std::time::Duration;

/// Nodes that are looked at when instances move to where there are fewer.
const LIGHTEST: usize = 32;

/// How long a node must have been there before instances move to it: one that fails again and again gets none.
const SETTLED: Duration = Duration::from_secs(30);

/// Failed starts expire only at multiples of this time, so that many of them cause one new plan.
const FITNESS_PERIOD_MS: u64 = 10_000;

/// The facts that take a scan of all nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeSummary {
    /// The settled nodes with the fewest instances, each after its load, the emptiest first.
    pub(super) lightest: Vec<(u32, Name)>,
    /// Their addresses.
    pub(super) addresses: BTreeSet<String>,
    /// When the next node has settled.
    pub(super) settles_at: Option<Time>,
    /// When a node that is avoided for a failed start may be fit again.
    pub(super) recovers_at: Option<Time>,
}

impl NodeSummary {
    pub(super) fn of(view: &View, now: Time) -> NodeSummary {
        let nodes = view.nodes.iter().map(|(name, node)| (name, node.since.after(SETTLED)));
        let settled = nodes.clone().filter(|(_, at)| *at <= now);
        let mut loads: Vec<(u32, &Name)> = settled.filter_map(|(name, _)| Some((load(view, name)?, name))).collect();
        loads.sort_by_key(|(load, _)| *load);
        loads.truncate(LIGHTEST);
        let is_any_avoided = view.conditions.iter().any(|(node, condition)| {
            let mut failed = condition.failed_starts.iter();
            failed.any(|(group, start)| matches!(fitness(view, node, group, start.version, now), Fitness::Failed(_)))
        });
        // A single node has no other to be compared with.
        let has_choice = view.nodes.len() > 1;
        NodeSummary {
            addresses: loads.iter().map(|(_, name)| view.nodes[*name].address.clone()).collect(),
            lightest: loads.into_iter().filter(|_| has_choice).map(|(load, name)| (load, name.clone())).collect(),
            settles_at: nodes.map(|(_, at)| at).filter(|at| has_choice && *at > now).min(),
            recovers_at: is_any_avoided.then(|| Time((now.0 + 1).next_multiple_of(FITNESS_PERIOD_MS))),
        }
    }
}

/// How many instances a node has. `None`: it gets no more, because gossip reports it as failed or its agent has stopped, or it
/// waits for the private network.
pub(super) fn load(view: &View, node: &Name) -> Option<u32> {
    let is_reachable =
        !view.nodes.get(node)?.away && !view.is_unreachable(node) && !crate::network::holds_back(view, node);
    is_reachable.then(|| u32::try_from(view.assignments.ids_on(node).len()).unwrap_or(u32::MAX))
}

/// How likely a node is to start this version of a group.
pub(super) fn fitness(view: &View, node: &Name, group: &Name, version: Digest, now: Time) -> Fitness {
    condition::fitness(view, node, group, version, Time(now.0 - now.0 % FITNESS_PERIOD_MS))
}

/// A node's value of the tag in `placement.spread`.
pub(super) fn part<'a>(view: &'a View, group: &spec::Group, node: &Name) -> Option<&'a str> {
    group.placement.spread.as_ref().and_then(|_| group.placement.part(view.tags(node)?))
}

/// Whether an instance is on a node that is to leave, and the `per_node` groups there must wait for it.
pub fn delays_leave(view: &View, id: &InstanceId) -> bool {
    let Some(assignment) = view.assignments.get(id) else { return false };
    view.node_goals.get(&assignment.node).is_some_and(|wanted| wanted.goal != NodeGoal::Drain)
        && view.groups.get(&id.group).is_none_or(|group| group.spec.placement.per_node.is_none())
        && (assignment.goal == Goal::Run || view.instances.get(id).is_some_and(|seen| seen.phase != Phase::Exited))
}
