//! Which nodes hold the authority's key.

use regrow_model::desired::NodeGoal;
use regrow_model::{Name, View};
use regrow_scheduler::store::is_of_group;

/// So many nodes hold the key while one node has the store.
const HOLDERS: usize = 3;

/// The control nodes that stay in the cluster: first those with the store, last the machines of groups, which come and go.
pub(crate) fn by_permanence(view: &View) -> Vec<&Name> {
    let stays = |node: &&Name| view.node_goals.get(*node).is_none_or(|it| it.goal == NodeGoal::Drain);
    let mut nodes: Vec<&Name> = view.control_nodes().map(|(name, _)| name).filter(stays).collect();
    nodes.sort_by_cached_key(|node| (!has_store(view, node), is_of_group(view, node)));
    nodes
}

/// The nodes that are to hold the key: the members of the store, and before there are any, the first three nodes.
pub(crate) fn wanted(view: &View) -> Vec<&Name> {
    let is_replicated = view.store_members.as_ref().is_some_and(|record| record.in_use);
    let holds = |(place, node): &(usize, &Name)| {
        has_store(view, node) || !is_replicated && *place < HOLDERS && !is_of_group(view, node)
    };
    by_permanence(view).into_iter().enumerate().filter(holds).map(|(_, node)| node).collect()
}

fn has_store(view: &View, node: &Name) -> bool {
    view.nodes.get(node).is_some_and(|record| record.hosts_store)
        || view.store_members.iter().flat_map(|record| &record.members).any(|member| member.node == *node)
}
