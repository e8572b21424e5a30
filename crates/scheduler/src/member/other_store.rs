//! Members whose agents do not use this store.

use regrow_model::{Name, Standing, Time, View};
use std::time::Duration;

/// How long a member may be there without a lease: longer than a lease lasts after its agent or this one has started.
const WITHOUT_LEASE_MAX: Duration = Duration::from_secs(15);

/// What is said of such a member.
pub const OTHER_STORE: &str = "running, but it does not use this store: it cannot reach it, or it uses another one";

/// The members that run an agent and have no lease in this store, although gossip reaches them. Their agents cannot reach
/// the store, or use another one. So it is when the store was restored from a backup on another node, and an agent starts
/// with the old one: there are two clusters then, and each sees the members of the other.
pub fn on_other_store(view: &View, now: Time) -> impl Iterator<Item = &Name> {
    let is_there = move |name: &Name| {
        if view.is_worker(name) {
            return now.since(*view.local.lease_ends.get(name).unwrap_or(&view.local.started)) >= WITHOUT_LEASE_MAX;
        }
        let peer = view.local.peers.by_name.get(name);
        peer.is_some_and(|peer| peer.standing == Standing::Alive && now.since(peer.since) >= WITHOUT_LEASE_MAX)
    };
    let agents = view.members.iter().filter(|(_, member)| member.agent && member.standing == Standing::Alive);
    agents.map(|(name, _)| name).filter(move |name| !view.nodes.contains_key(*name) && is_there(name))
}
