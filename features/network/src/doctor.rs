//! The network's part of `regrow doctor`: the names on this node, its handshakes, and whether the largest packets arrive.

use crate::Network;
use crate::client::{ip, udp, wireguard};
use crate::decide::wireguard::OVERHEAD;
use crate::preflight::PEERS_MAX;
use futures_util::future::join_all;
use regrow_control::doctor::Finding;
use regrow_control::features::network::TunnelStatus;
use regrow_model::tunnel::Tunnel;
use regrow_model::{Entry, Name, View};
use regrow_node::clock::now;
use regrow_text::counted;
use std::sync::Arc;

/// With traffic, WireGuard makes a handshake every two minutes, and gives up a session after three.
const HANDSHAKE_SECONDS_MAX: u64 = 180;
const SMALL_PACKET: usize = 64;
/// Fits through all usual tunnels and providers.
const SAFE_MTU: u32 = 1_280;

pub(crate) async fn findings(network: Arc<Network>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(names(&network));
    let facts =
        network.agent.inspect(|it| Some((TunnelStatus::of(it.view(), it.node(), now())?, peers(it.view(), it.node()))));
    let Ok(Some((status, peers))) = facts.await else { return findings };
    findings.extend(status.problem.iter().map(|why| Finding::problem(format!("private network: {why}"))));
    if status.address.is_some() {
        let found = tunnel(&network.interface(), &peers).await;
        findings.extend(
            found.unwrap_or_else(|why| vec![Finding::problem(format!("cannot check the private network: {why}"))]),
        );
    }
    findings
}

fn names(network: &Network) -> Option<Finding> {
    let (routing, served) = (network.routing.borrow().clone()?, network.agent.world.links().served.borrow().clone());
    let failed = served
        .iter()
        .filter_map(|((address, _), verdict)| Some((routing.links.get(address)?, verdict.as_ref().err()?)));
    Some(match failed.max_by_key(|(link, _)| link.is_required) {
        Some((link, why)) if link.is_required => {
            Finding::problem(format!("service/{} has no address here: {why}", link.service))
        }
        Some((_, why)) => {
            Finding::note(format!("names in containers lead only to this node, and also to what is not ready: {why}"))
        }
        None if served.is_empty() => return None,
        None => Finding::ok(format!("its instances reach {} by name", counted(routing.links.len(), "service"))),
    })
}

/// The nodes that should answer, beginning after this one. A worker does not know how other workers are, and leaves them out.
fn peers(view: &View, own: &Name) -> Vec<(Name, Entry<Tunnel>)> {
    let running = view
        .tunnels
        .iter()
        .filter(|(node, _)| *node != own && view.nodes.contains_key(*node) && !view.is_unreachable(node));
    let mut peers = Vec::from_iter(running.map(|(node, tunnel)| (node.clone(), tunnel.clone())));
    peers.sort_by_key(|(node, _)| node < own);
    peers
}

async fn tunnel(interface: &str, peers: &[(Name, Entry<Tunnel>)]) -> Result<Vec<Finding>, String> {
    let own = ip::interfaces().await?.into_iter().find(|it| it.name == interface);
    let mtu = own.ok_or_else(|| format!("there is no interface {interface}"))?.mtu;
    let sample = &peers[..peers.len().min(PEERS_MAX)];
    let sizes = async |(_, peer): &(Name, Entry<Tunnel>)| match udp::arrives(peer.address, mtu as usize).await {
        true => (true, true),
        false => (udp::arrives(peer.address, SMALL_PACKET).await, false),
    };
    let (mut arrived, mut findings) = (join_all(sample.iter().map(sizes)).await.into_iter(), Vec::new());
    let handshakes = wireguard::handshakes(interface).await?;
    for (node, peer) in peers {
        let age = handshakes.get(&peer.key).copied().flatten().map(|at| (now().0 / 1_000).saturating_sub(at));
        let is_fresh = age.is_some_and(|age| age <= HANDSHAKE_SECONDS_MAX);
        let last = age.map_or("there was no handshake".to_owned(), |age| format!("the last handshake was {age} s ago"));
        findings.push(match arrived.next().unwrap_or((is_fresh, is_fresh)) {
            (true, true) => continue,
            (true, false) => Finding::problem(format!(
                "private network: packets of {mtu} bytes do not reach {node}, but small ones do"
            ))
            .with_fix(format!(
                "set `network.mtu` to {OVERHEAD} less than the way between the nodes carries, or try {}",
                SAFE_MTU.min(mtu - 100)
            )),
            (false, _) => {
                Finding::problem(format!("private network: {node} does not answer at {}, and {last}", peer.address))
                    .with_fix(format!(
                        "open UDP port {} between this node and {}",
                        peer.endpoint.port(),
                        peer.endpoint.ip()
                    ))
            }
        });
    }
    if findings.is_empty() {
        let others = counted(peers.len(), "node");
        findings.push(Finding::ok(format!(
            "private network: {interface} has handshakes with {others}, and carries {mtu} bytes"
        )));
    }
    Ok(findings)
}
