//! Whether visitors should be sent to a node.

use super::may_run_proxy;
use regrow_model::{Name, Standing, View};

/// How a node's proxy stands for new visitors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Its proxy listens.
    Ready,
    /// Its agent restarts, or has not reported yet. It keeps the visitors that it has, and gets no more.
    Unconfirmed,
    /// It is lost or drained, or its proxy does not listen.
    Out,
}

/// How a node stands, also one that is unknown.
pub fn readiness(view: &View, node: &Name) -> Readiness {
    let Some(agent) = view.nodes.get(node) else { return Readiness::Out };
    if view.node_goals.contains_key(node) || !may_run_proxy(view, node) {
        return Readiness::Out;
    }
    if view.is_restarting(node) {
        return Readiness::Unconfirmed;
    }
    if view.is_unreachable(node) {
        return Readiness::Out;
    }
    match view.proxies.get(node).filter(|proxy| proxy.agent_since == Some(agent.since)) {
        None => Readiness::Unconfirmed,
        Some(proxy) if proxy.is_listening => Readiness::Ready,
        Some(_) => Readiness::Out,
    }
}

/// The nodes that have failed or have left, and that the cluster still remembers.
pub fn lost_nodes(view: &View) -> impl Iterator<Item = &Name> {
    let lost = view.members.iter().filter(|(node, member)| match member.standing {
        Standing::Alive => false,
        Standing::Failed => !view.is_restarting(node),
        Standing::Left => !view.nodes.contains_key(*node),
    });
    lost.filter(|(_, member)| member.agent).map(|(node, _)| node)
}
