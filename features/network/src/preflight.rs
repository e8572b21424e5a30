//! Before a spec turns the private network on or gives it another port, every node checks that it can take part.
//!
//! A node that cannot be asked is left out. The planner is the second guard: it moves no instance before all handshakes.

use crate::Network;
use crate::api::{LISTEN, Listen, PROBE};
use crate::client::{ip, iptables, may_change, udp, wireguard};
use crate::decide::family::IpFamily;
use crate::decide::peers::PEERS_MAX;
use crate::decide::wireguard::collides;
use crate::error::NetworkError;
use futures_util::future::join_all;
use regrow_agent::other_agents::{self, refused};
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_model::spec::{NetworkSection, NodeNetwork};
use regrow_model::{Name, View};
use regrow_scheduler::network::{public_address, resolve, settings};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UdpSocket;

/// For each of the two steps.
const ANSWER_MAX: Duration = Duration::from_secs(4);
const PROBLEMS_SHOWN: usize = 10;

type Urls = BTreeMap<Name, Result<String, String>>;

/// The same as [`check`] for the `network` of a spec.
pub(crate) async fn check_spec(network: Arc<Network>, section: NetworkSection) -> Result<(), AgentError> {
    let wanted = network.agent.inspect(move |reconciler| resolve(reconciler.view(), &section)).await?;
    check(network, wanted).await
}

/// Errors: `Refused`, with the problem of each node.
pub(crate) async fn check(network: Arc<Network>, wanted: NodeNetwork) -> Result<(), AgentError> {
    if !wanted.private {
        return Ok(());
    }
    let port = wanted.port;
    let (mut urls, addresses) = network.agent.inspect(move |it| nodes(it.view(), port)).await?;
    let mut problems = BTreeMap::new();
    let listen = async |node: Name, client: Option<Client>| {
        let request = Listen { settings: wanted.clone(), address: addresses.get(&node).copied() };
        Ok((
            node,
            match client {
                Some(client) => client.post(LISTEN, &request).await.map_err(refused)?,
                None => listen(&network, request).await,
            },
        ))
    };
    let note = |(node, problem): (Name, Option<String>)| problems.extend(problem.map(|problem| (node, problem)));
    let unasked = network.agent.ask_nodes(urls.clone(), ANSWER_MAX, listen, note).await;
    urls.retain(|node, _| !unasked.contains_key(node) && !problems.contains_key(node));

    let listening = Vec::from_iter(
        urls.keys().filter_map(|node| Some((node.clone(), SocketAddr::new(*addresses.get(node)?, port)))),
    );
    let probe = async |node: Name, client: Option<Client>| {
        // The ones after it, so that each node is tried too.
        let next = listening.iter().cycle().skip(listening.partition_point(|(other, _)| *other <= node));
        let peers: BTreeMap<Name, SocketAddr> =
            next.take(PEERS_MAX.min(listening.len().saturating_sub(1))).cloned().collect();
        Ok((
            node,
            match client {
                Some(client) => client.post(PROBE, &peers).await.map_err(refused)?,
                None => probe(peers).await,
            },
        ))
    };
    let note = |(node, silent): (Name, Vec<Name>)| {
        for other in silent {
            let why = format!(
                "its UDP port {port} is blocked for {node}; open it for the other nodes, or choose another `network.port`"
            );
            problems.entry(other).or_insert(why);
        }
    };
    network.agent.ask_nodes(urls, ANSWER_MAX, probe, note).await;
    let lines = String::from_iter(problems.iter().take(PROBLEMS_SHOWN).map(|(node, why)| format!("\n  {node}: {why}")));
    match problems.len() {
        0 => Ok(()),
        count => Err(AgentError::Refused(format!(
            "{} cannot join the private network, so nothing was changed{lines}",
            regrow_text::counted(count, "node")
        ))),
    }
}

/// The first step on one node. Returns its problem.
pub(crate) async fn listen(network: &Network, Listen { settings, address }: Listen) -> Option<String> {
    network.stop_echo().await;
    let socket = match check_node(network, &settings, address).await {
        Ok(socket) => socket,
        Err(why) => return Some(why.to_string()),
    };
    *network.echo.lock().await = Some(regrow_agent::task::spawn(udp::echo(socket, 3 * ANSWER_MAX)));
    None
}

/// The second step on one node. Returns those that do not answer.
pub(crate) async fn probe(peers: BTreeMap<Name, SocketAddr>) -> Vec<Name> {
    // With an async closure here, rustc fails in incremental builds.
    let silent = |(node, at)| async move { (!udp::answers(at).await).then_some(node) };
    let tries = peers.into_iter().take(PEERS_MAX).map(silent);
    join_all(tries).await.into_iter().flatten().collect()
}

/// Returns a socket at WireGuard's port. Errors: why this node cannot take part.
pub(crate) async fn check_node(
    network: &Network,
    settings: &NodeNetwork,
    address: Option<IpAddr>,
) -> Result<UdpSocket, NetworkError> {
    let (NodeNetwork { range, port, .. }, interface) = (settings, network.interface());
    may_change()?;
    wireguard::check_installed(&format!("{interface}-t")).await?;
    iptables::save(IpFamily::V4).await?;
    let routes = ip::routes().await?;
    if let Some((route, device)) =
        routes.iter().find(|(route, device)| *device != interface && collides(*route, range.0))
    {
        return Err(NetworkError::RangeCollides { range: range.0, route: *route, device: device.clone() });
    }
    let socket = udp::bind(address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), *port).await;
    socket.map_err(|error| NetworkError::Port { port: *port, error: Arc::new(error) })
}

/// The nodes to ask, and their addresses. None if the network runs on this port already.
fn nodes(view: &View, port: u16) -> (Urls, BTreeMap<Name, IpAddr>) {
    let is_running =
        settings(view).is_some_and(|it| it.port == port) || view.tunnels.values().any(|it| it.endpoint.port() == port);
    let nodes = view.nodes.keys().filter(|_| !is_running);
    let urls = nodes.clone().map(|node| (node.clone(), other_agents::url(view, node))).collect();
    (urls, nodes.filter_map(|node| Some((node.clone(), public_address(view, node)?))).collect())
}
