//! The nodes that take part in a rollout, and the files that they have.

use super::deploy::Deploy;
use regrow_model::{Digest, Name, View};

/// The nodes that a rollout waits for. The others catch up when they return.
pub(super) fn active_nodes(view: &View) -> impl Iterator<Item = &Name> {
    let present = view.nodes.iter().filter(|(_, node)| !node.away).map(|(name, _)| name);
    present.filter(|node| !view.is_unreachable(node) && !view.node_goals.contains_key(*node))
}

/// Whether the nodes have tried to get a tree and none has it, as after a restore of the store on new machines.
pub(super) fn have_lost(deploy: Deploy<'_>, tree: Digest) -> bool {
    let checkouts = || active_nodes(deploy.view).filter_map(|node| deploy.checkout(node));
    checkouts().any(|checkout| checkout.errors.contains_key(&tree))
        && !checkouts().any(|checkout| checkout.trees.contains(&tree))
}
