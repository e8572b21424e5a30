//! The private network as `status`, `explain` and the page show it.

use super::settings;
use super::tunnels::unreached;
use regrow_model::{Name, Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;
use std::time::Duration;

/// WireGuard repeats a handshake every 5 s.
const HANDSHAKE_MAX: Duration = Duration::from_secs(20);

/// A node in the private network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TunnelStatus {
    /// The node.
    pub node: Name,
    /// Its address inside.
    pub address: Option<Ipv4Addr>,
    /// How far it is.
    pub state: TunnelHealth,
    /// Its problem, with the fix.
    pub problem: Option<String>,
}

/// How far a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TunnelHealth {
    /// Its instances listen there, or are moving there.
    Connected,
    /// It waits for its address or its first handshakes.
    Connecting,
    /// The network is turned off, and instances still listen there.
    Leaving,
    /// It has a problem.
    Failing,
}

impl TunnelHealth {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            TunnelHealth::Connected => "connected",
            TunnelHealth::Connecting => "connecting",
            TunnelHealth::Leaving => "leaving",
            TunnelHealth::Failing => "failing",
        }
    }
}

impl TunnelStatus {
    /// That of a node; `None`: there is no private network.
    pub fn of(view: &View, node: &Name, now: Time) -> Option<TunnelStatus> {
        let (tunnel, problem) = (view.tunnels.get(node), settings(view).and_then(|_| problem(view, node, now)));
        let state = match (settings(view), tunnel) {
            (None, None) => return None,
            (None, Some(_)) => TunnelHealth::Leaving,
            (Some(_), _) if problem.is_some() => TunnelHealth::Failing,
            (Some(_), Some(tunnel)) if tunnel.is_active => TunnelHealth::Connected,
            (Some(_), _) => TunnelHealth::Connecting,
        };
        Some(TunnelStatus { node: node.clone(), address: tunnel.map(|it| it.address), state, problem })
    }
}

/// All nodes; empty without a private network.
pub fn statuses(view: &View, now: Time) -> Vec<TunnelStatus> {
    view.nodes.keys().filter_map(|node| TunnelStatus::of(view, node, now)).collect()
}

fn problem(view: &View, node: &Name, now: Time) -> Option<String> {
    let (state, range) = (view.tunnel_states.get(node)?, settings(view)?.range);
    state.problem.clone().or(state.peer_problem.clone()).or_else(|| match view.tunnels.get(node) {
        Some(tunnel) if tunnel.is_active || now.since(tunnel.since) < HANDSHAKE_MAX => None,
        Some(tunnel) => {
            let other = unreached(view, node).find(|other| view.tunnels.contains_key(*other))?;
            Some(format!("{other} does not answer; open UDP port {} between the two", tunnel.endpoint.port()))
        }
        None => match view.tunnels.iter().find(|(_, it)| Some(&it.key) == state.key.as_ref()) {
            Some((other, _)) => Some(format!(
                "it has the key of {other}; delete network/private.key in its data folder, and restart its agent"
            )),
            None => range.0.hosts().nth(view.tunnels.len()).is_none().then(|| format!("{range} has no address left")),
        },
    })
}
