//! The network in the core: the names that each instance gets, where they lead on a node, and the addresses of the nodes in the private network.
//!
//! The feature `network` sets up each node's kernel and WireGuard, and `proxy` carries the calls to services.
//! Design: `docs/design/0073-network.md`.

mod check;
mod default;
mod hosts;
mod links;
mod routing;
mod sandboxes;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod tunnels;

pub use check::{NetworkError, check_release, check_spec};
pub use default::{make_default, proposed_default};
pub use hosts::footprint;
pub use links::Addresses;
pub use routing::{InstanceTarget, NodeRouting};
pub(crate) use sandboxes::has_closed_ports;
pub use sandboxes::{InstancePort, NodeSandboxes, is_on_loopback};
pub use snapshot::NetworkSnapshot;
pub use status::{TunnelHealth, TunnelStatus, statuses};
pub use tunnels::{plan, public_address, report};

use regrow_model::desired::Assignment;
use regrow_model::spec::{NetworkSection, NodeNetwork};
use regrow_model::{CauseId, Key, Name, View};
use std::net::Ipv4Addr;

/// The settings of the private network, if the cluster asks for it.
pub fn settings(view: &View) -> Option<&NodeNetwork> {
    wanted(view).map(|(network, _)| network).filter(|network| network.private)
}

/// The meaning of a spec's `network` in this cluster.
pub fn resolve(view: &View, section: &NetworkSection) -> NodeNetwork {
    let default = view.default_network.as_ref().map(|default| default.settings.clone());
    section.resolve(&default.unwrap_or_default())
}

/// Whether instances listen in the private network.
pub fn is_in_use(view: &View) -> bool {
    settings(view).is_some() && view.tunnels.values().any(|tunnel| tunnel.is_active)
}

/// The address that a node's instances listen on, if that is private.
pub(crate) fn private_address(view: &View, node: &Name) -> Option<Ipv4Addr> {
    settings(view).and(view.tunnels.get(node)).filter(|tunnel| tunnel.is_active).map(|tunnel| tunnel.address)
}

/// The address that a node's next instance listens on; empty if the node is not there.
pub(crate) fn instance_address(view: &View, node: &Name) -> String {
    let public = || view.nodes.get(node).map(|node| node.address.clone()).unwrap_or_default();
    private_address(view, node).map_or_else(public, |address| address.to_string())
}

/// Whether an instance must start again, because its node has entered or left the private network.
pub fn has_old_address(view: &View, assignment: &Assignment) -> bool {
    assignment.workload.connectivity().private_address != private_address(view, &assignment.node)
}

/// Whether a node takes no more instances for now. One that had instances before the network was asked for goes on taking them:
/// a network that never comes up must not stop repairs.
pub(crate) fn holds_back(view: &View, node: &Name) -> bool {
    match private_address(view, node) {
        Some(_) => view.tunnel_states.get(node).is_some_and(|state| state.problem.is_some()),
        None => settings(view).is_some() && view.assignments.ids_on(node).next().is_none(),
    }
}

/// The settings that count, and the change that wrote them.
fn wanted(view: &View) -> Option<(&NodeNetwork, &CauseId)> {
    match view.cluster.as_deref() {
        Some(cluster) => Some((&cluster.network, &cluster.cause)),
        None if view.unknown.contains_key(&Key::Cluster) => None,
        None => view.default_network.as_deref().map(|default| (&default.settings, &default.cause)),
    }
}
