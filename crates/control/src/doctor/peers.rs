//! Which peers a node probes, and at which ports.

use super::finding::Finding;
use regrow_model::View;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// Peers in a sample, besides those with the store. The cost for a node does not grow with the cluster.
pub const SAMPLE_SIZE: usize = 16;

/// Another node, or a member of gossip that is no node, such as a Serf agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub name: String,
    /// The address of its instances. `None`: it is no node.
    pub address: Option<IpAddr>,
    /// Its gossip listener, UDP and TCP.
    pub gossip: Option<SocketAddr>,
    /// Its other TCP listeners.
    pub listeners: BTreeMap<SocketAddr, Service>,
    /// It runs the store, or a member of it.
    pub has_store: bool,
    /// It is a worker.
    pub is_worker: bool,
}

/// What is served at a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// `--gossip`.
    Gossip,
    /// `--http`.
    Http,
    /// `--etcd`, or the client port of a member of the store.
    Store,
    /// The port at which members of the store reach each other.
    Replication,
}

impl Service {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Service::Gossip => "gossip",
            Service::Http => "HTTP API",
            Service::Store => "store",
            Service::Replication => "store replication",
        }
    }
}

/// All peers of node `own`, in the order of their names. `members`: those of its gossip.
pub fn all(view: &View, own: &str, members: Vec<(String, SocketAddr)>) -> Vec<Peer> {
    let store: Vec<_> = view.store_members.iter().flat_map(|store| &store.members).collect();
    let replicates = store.iter().any(|member| member.node.as_str() == own);
    let gossips = !own.parse().is_ok_and(|own| view.is_worker(&own));
    let mut peers = BTreeMap::new();
    for (name, node) in &view.nodes {
        let member = store.iter().find(|member| member.node == *name);
        let mut urls = Vec::new();
        urls.extend(node.http.iter().map(|url| (url, Service::Http)));
        urls.extend(node.etcd.iter().filter(|_| node.hosts_store).map(|url| (url, Service::Store)));
        urls.extend(member.map(|member| (&member.client, Service::Store)));
        urls.extend(member.filter(|_| replicates).map(|member| (&member.peer, Service::Replication)));
        // The store also knows members that this node could never reach.
        let recorded = view
            .members
            .get(name)
            .filter(|it| gossips && !it.worker)
            .and_then(|member| member.address.parse::<SocketAddr>().ok());
        let peer = Peer {
            name: name.to_string(),
            address: node.address.parse().ok(),
            gossip: recorded.filter(|address| !address.ip().is_loopback()),
            listeners: urls.into_iter().filter_map(|(url, service)| Some((socket_address(url)?, service))).collect(),
            has_store: node.hosts_store || member.is_some(),
            is_worker: node.worker,
        };
        peers.insert(name.to_string(), peer);
    }
    for (name, address) in members {
        peers.entry(name.clone()).or_insert_with(|| Peer { name, ..Peer::default() }).gossip = Some(address);
    }
    peers.remove(own);
    peers.into_values().collect()
}

/// Those of [`all`] that node `own` probes: nodes before other members, and always those with the store.
pub fn sample<'a>(peers: &'a [Peer], own: &str) -> Vec<&'a Peer> {
    let (nodes, members) = peers.iter().partition(|peer| peer.address.is_some());
    let chosen = spread(nodes, own).into_iter().chain(spread(members, own)).take(SAMPLE_SIZE);
    let chosen: BTreeSet<&String> = chosen.map(|peer| &peer.name).collect();
    peers.iter().filter(|peer| peer.has_store || chosen.contains(&peer.name)).collect()
}

/// Says that not all peers were probed.
pub fn coverage(probed: usize, all: usize) -> Option<Finding> {
    (probed < all).then(|| Finding::note(format!("a sample of {probed} of {all} peers was probed")))
}

/// Takes the same distances in both directions around the ring of names, so that each pair probes both ways. The
/// distances span the ring, because neighbours by name often share a rack and its faults.
fn spread<'a>(mut ring: Vec<&'a Peer>, own: &str) -> Vec<&'a Peer> {
    if ring.len() <= SAMPLE_SIZE {
        return ring;
    }
    let position = ring.partition_point(|peer| peer.name.as_str() < own);
    ring.rotate_left(position);
    let distances = (0..SAMPLE_SIZE / 2).map(|step| step * ring.len() / SAMPLE_SIZE);
    distances.flat_map(|distance| [ring[distance], ring[ring.len() - 1 - distance]]).collect()
}

fn socket_address(url: &str) -> Option<SocketAddr> {
    url.split_once("://")?.1.parse().ok()
}
