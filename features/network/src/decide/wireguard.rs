//! WireGuard's configuration for a node. Source: wg(8).

use ipnet::Ipv4Net;
use regrow_model::Name;
use regrow_model::tunnel::PublicKey;
use regrow_scheduler::network::{NetworkSnapshot, NodeRouting};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// Keeps the way open through NAT, and makes a node that is back say so at once.
const KEEPALIVE_SECONDS: u32 = 25;
/// The headers of IPv6, UDP and WireGuard.
pub(crate) const OVERHEAD: u16 = 80;
/// Larger frames often end at the edge of a provider's network.
const MTU_MAX: u16 = 1_500 - OVERHEAD;

/// All but the private key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Config {
    /// The node's address, with the length of the range.
    pub(crate) address: Ipv4Net,
    pub(crate) port: u16,
    /// `None`: it follows from that of the node's network.
    pub(crate) mtu: Option<u16>,
    /// The sections of the other nodes.
    pub(crate) sections: String,
    pub(crate) peers: BTreeSet<PublicKey>,
}

impl Config {
    /// `None`: the node has no place in a private network.
    pub(crate) fn of(snapshot: &NetworkSnapshot, routing: &NodeRouting) -> Option<Config> {
        let own = snapshot.own_tunnel()?;
        let mut routed: BTreeMap<&Name, String> = BTreeMap::new();
        for (address, node) in &routing.remote {
            let _ = write!(routed.entry(node).or_default(), ", {address}/32");
        }
        let (mut sections, mut peers) = (String::new(), BTreeSet::new());
        for (node, peer) in snapshot.tunnels.iter().filter(|(node, _)| **node != snapshot.node) {
            let (key, endpoint, address, routed) =
                (&peer.key, peer.endpoint, peer.address, routed.remove(node).unwrap_or_default());
            let _ = writeln!(
                sections,
                "[Peer]\nPublicKey = {key}\nEndpoint = {endpoint}\nAllowedIPs = {address}/32{routed}"
            );
            let _ = writeln!(sections, "PersistentKeepalive = {KEEPALIVE_SECONDS}");
            peers.insert(key.clone());
        }
        let (address, mtu) = (
            Ipv4Net::new_assert(own.address, own.range.0.prefix_len()),
            snapshot.settings.as_ref().and_then(|it| it.mtu),
        );
        Some(Config { address, port: own.endpoint.port(), mtu, sections, peers })
    }

    /// The largest packet inside. `outer`: that of the node's network.
    pub(crate) fn mtu(&self, outer: Option<u16>) -> u16 {
        self.mtu.unwrap_or(outer.map_or(MTU_MAX, |outer| outer.saturating_sub(OVERHEAD).min(MTU_MAX)))
    }
}

/// Whether a route of the node would fight with a range. The default route does not, nor do its halves, which VPNs set.
pub(crate) fn collides(route: Ipv4Net, range: Ipv4Net) -> bool {
    route.prefix_len() > 1 && (route.contains(&range) || range.contains(&route))
}
