//! Probes the ports, the MTU and the clocks of peers.

use crate::Agent;

use crate::gossip::{GossipHandle, Pinger};
use futures_util::future::join_all;
use regrow_api::AgentError;
use regrow_control::doctor::links::{Link, Mtu, Udp};
use regrow_control::doctor::peers::{self, Peer, Service};
use regrow_gossip::Status;
use regrow_node::doctor::connect;
use tokio::net::TcpStream;

/// The largest jumbo frame. Loopback allows more than a datagram can hold.
const MTU_MAX: usize = 9_216;
/// MTUs of common links and tunnels. They are tried at once: a binary search would wait for each loss in turn.
const COMMON_MTUS: [usize; 14] = [576, 1000, 1200, 1280, 1350, 1400, 1420, 1450, 1460, 1476, 1492, 1500, 8500, 8950];

/// Probes from this node.
#[derive(Clone)]
pub(super) struct Prober {
    pub(super) agent: Agent,
    pub(super) gossip: Option<GossipHandle>,
}

impl Prober {
    /// Includes failed members: a firewall may be why they have failed.
    pub(super) async fn peers(&self) -> Result<Vec<Peer>, AgentError> {
        let mut members = Vec::new();
        if let Some(gossip) = &self.gossip
            && let Ok(list) = gossip.member_list().await
        {
            let staying = list.members.into_iter().filter(|it| matches!(it.status, Status::Alive | Status::Failed));
            members.extend(staying.map(|member| (member.name, member.address)));
        }
        self.agent.inspect(|it| peers::all(it.view(), it.node().as_str(), members)).await
    }

    pub(super) async fn link(&self, peer: &Peer) -> Link {
        let gossip = async {
            let pinger = self.pinger(peer).await?;
            let (udp, tcp) = tokio::join!(udp(&pinger), connect(pinger.connect()));
            Some(((pinger.target(), udp), (pinger.target(), Service::Gossip, tcp)))
        };
        let listeners = peer
            .listeners
            .iter()
            .map(|(&address, &service)| async move { (address, service, connect(TcpStream::connect(address)).await) });
        let (gossip, listeners) = tokio::join!(gossip, join_all(listeners));
        let (udp, tcp) = gossip.unzip();
        let has_worker = peer.is_worker || self.agent.is_worker();
        Link { peer: peer.name.clone(), udp, has_worker, tcp: tcp.into_iter().chain(listeners).collect() }
    }

    /// How many milliseconds this node's clock is ahead of a peer's.
    pub(super) async fn clock(&self, peer: &Peer) -> Option<i64> {
        let pinger = self.pinger(peer).await?;
        match pinger.udp().await {
            Some(reply) => reply.ahead_ms,
            None => pinger.tcp().await?.ahead_ms,
        }
    }

    /// The same for each peer that reports its time. A worker has only that of its control node.
    pub(super) async fn clocks(&self, peers: &[&Peer]) -> Vec<i64> {
        if let Some(uplink) = self.agent.records.uplink() {
            return Vec::from_iter(uplink.clock_ahead_ms().await);
        }
        join_all(peers.iter().map(|peer| self.clock(peer))).await.into_iter().flatten().collect()
    }

    async fn pinger(&self, peer: &Peer) -> Option<Pinger> {
        self.gossip.as_ref()?.pinger(&peer.name, peer.gossip?).await
    }
}

async fn udp(pinger: &Pinger) -> Udp {
    if pinger.udp().await.is_some() {
        return Udp::Answered(mtu(pinger).await);
    }
    match pinger.tcp().await.and_then(|reply| reply.has_seen_udp) {
        Some(true) => Udp::ReplyLost,
        Some(false) => Udp::RequestLost,
        None => Udp::Unanswered,
    }
}

async fn mtu(pinger: &Pinger) -> Mtu {
    let Ok(route) = pinger.route_mtu().await.map(|mtu| mtu.min(MTU_MAX)) else { return Mtu::Unknown };
    if pinger.udp_padded(route).await.is_some() {
        return Mtu::Works;
    }
    // The full size is tried again, so that a short outage is not taken for a black hole.
    let sizes = COMMON_MTUS.into_iter().filter(|size| *size < route).chain([route]);
    let arrived = join_all(sizes.map(|size| async move { pinger.udp_padded(size).await.map(|_| size) })).await;
    let working = arrived.into_iter().flatten().max();
    if working == Some(route) { Mtu::Works } else { Mtu::BlackHole { route, working } }
}
