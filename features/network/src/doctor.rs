//! The network's part of `regrow doctor`: the names on this node, its handshakes, and whether the largest packets arrive.

use crate::Network;
use crate::client::{ip, iptables, tcp, udp, wireguard};
use crate::decide::peers::{PEERS_MAX, Peers, advice};
use crate::decide::wireguard::OVERHEAD;
use crate::error::NetworkError;
use futures_util::future::join_all;
use regrow_control::doctor::Finding;
use regrow_model::observed::{Endpoint, EndpointState};
use regrow_model::tunnel::Tunnel;
use regrow_model::{Entry, Name, View};
use regrow_node::clock::now;
use regrow_scheduler::network::{NodeRouting, TunnelStatus};
use regrow_text::counted;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

/// With traffic, WireGuard makes a handshake every two minutes, and gives up a session after three.
const HANDSHAKE_SECONDS_MAX: u64 = 180;
const SMALL_PACKET: usize = 64;
/// Fits through all usual tunnels and providers.
const SAFE_MTU: u32 = 1_280;

pub(crate) async fn findings(network: Arc<Network>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(names(&network));
    findings.extend(calls(&network).await);
    findings.extend(sandboxes(&network));
    let facts = network
        .agent
        .inspect(|it| Some((TunnelStatus::of(it.view(), it.node(), now())?, Peers::of(it.view(), it.node()).running)));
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

fn sandboxes(network: &Network) -> Option<Finding> {
    let why = network.agent.world.links().firewall.problem()?;
    Some(Finding::problem(format!(
        "cannot close ports, so no instance with a sandbox or a closed port starts here: {why}"
    )))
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
        None => Finding::ok(format!("it has addresses for {}", counted(routing.links.len(), "service"))),
    })
}

/// For each other node, one endpoint there that this node calls.
fn called(view: &View, own: &Name, routing: &NodeRouting) -> BTreeMap<Name, Entry<Endpoint>> {
    let all = routing.links.values().filter_map(|link| view.endpoints.get(&link.service)).flat_map(BTreeMap::values);
    let remote = all.filter(|it| it.state == EndpointState::Passing && it.node != *own && it.port != 0);
    remote.map(|it| (it.node.clone(), it.clone())).collect()
}

async fn calls(network: &Network) -> Vec<Finding> {
    let Some(routing) = network.routing.borrow().clone() else { return Vec::new() };
    let has_containers = routing.gateway.is_some();
    let called = network.agent.inspect(move |it| called(it.view(), it.node(), &routing)).await.unwrap_or_default();
    let tries = called.iter().take(PEERS_MAX).map(|(node, endpoint)| async move {
        let (instance, at) = (&endpoint.instance, (endpoint.address.as_str(), endpoint.port));
        let why = tcp::connect(at).await.err().filter(|error| error.kind() != ErrorKind::ConnectionRefused)?;
        let finding = Finding::problem(format!("calls do not reach {instance} at {}:{}: {why}", at.0, at.1));
        Some(finding.with_fix(format!("let the firewall of {node} accept the ports of instances from the other nodes")))
    });
    let mut findings = Vec::from_iter(join_all(tries).await.into_iter().flatten());
    for table in if has_containers { iptables::other_firewalls().await } else { Default::default() } {
        let text = format!("the table `{table}` of nftables may turn away calls of containers by name");
        findings
            .push(Finding::note(text).with_fix("let it accept connections with `ct status dnat`, in and forwarded"));
    }
    findings
}

async fn tunnel(interface: &str, peers: &[(Name, Entry<Tunnel>)]) -> Result<Vec<Finding>, NetworkError> {
    let own = ip::interfaces().await?.into_iter().find(|it| it.name == interface);
    let mtu = own.ok_or_else(|| NetworkError::NoInterface(interface.to_owned()))?.mtu;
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
                    .with_fix(advice(node, peer))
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
