//! The nodes that should answer a node in the private network, and what to tell people if one does not.

use regrow_model::tunnel::Tunnel;
use regrow_model::{Entry, Name, View};

/// How many other nodes each one checks, so that the work of a cluster grows no faster than its size.
pub(crate) const PEERS_MAX: usize = 8;

#[derive(Default)]
pub(crate) struct Peers {
    pub(crate) is_joining: bool,
    /// They begin after the node itself. A worker does not know how other workers are, and leaves them out.
    pub(crate) running: Vec<(Name, Entry<Tunnel>)>,
    /// The others.
    rest: Vec<(Name, Entry<Tunnel>)>,
}

impl Peers {
    pub(crate) fn of(view: &View, own: &Name) -> Peers {
        let Some(tunnel) = view.tunnels.get(own) else { return Peers::default() };
        // Once the network is in use, a node that cannot join is no problem of the others.
        let is_in_use = view.tunnels.values().any(|it| it.is_active);
        let others = view.tunnels.iter().filter(|(node, it)| *node != own && (it.is_active || !is_in_use));
        let runs = |node: &Name| view.nodes.get(node).is_some_and(|it| !it.away) && !view.is_unreachable(node);
        let (mut running, rest): (Vec<_>, _) =
            others.map(|(node, it)| (node.clone(), it.clone())).partition(|(node, _)| runs(node));
        running.sort_by_key(|(node, _)| node < own);
        Peers { is_joining: !tunnel.is_active, running, rest }
    }

    /// A node that joins must reach all.
    pub(crate) fn to_try(&self) -> impl Iterator<Item = &(Name, Entry<Tunnel>)> {
        let count = if self.is_joining { usize::MAX } else { PEERS_MAX.min(self.running.len()) };
        self.running.iter().chain(&self.rest).take(count)
    }
}

/// The fix for a node that does not answer.
pub(crate) fn advice(node: &Name, peer: &Tunnel) -> String {
    let port = peer.endpoint.port();
    format!("open UDP port {port} between the two, and let the firewall of {node} trust its interface `regrow…`")
}
