//! The nodes of the catalog.

use regrow_model::registry::{Check, Checks, Health, Host, Id};
use regrow_model::{Name, Standing, View};
use std::net::SocketAddr;

/// The id of the check that says whether a node's agent is alive. Consul's clients know it by this name.
pub const AGENT_CHECK: &str = "serfHealth";

/// A machine with an agent, or an external one.
// With `Eq`, two `Arc`s of the same node are compared by their address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its name.
    pub name: Id,
    /// Its address; and its tags, as `meta`.
    pub host: Host,
    /// Whether it is a node of the cluster. An external one can have a check called [`AGENT_CHECK`] too.
    pub has_agent: bool,
    /// Its registered checks, and [`AGENT_CHECK`] if it has an agent.
    pub checks: Checks,
    /// See [`regrow_model::registry::RegisteredNode::coordinate`].
    pub coordinate: Option<serde_json::Value>,
}

impl Node {
    /// A node as the view has it. `None`: it has left the cluster, or is not known.
    pub fn of(view: &View, name: &Id) -> Option<Node> {
        let record = view.registered_nodes.get(name);
        let mut checks = record.map(|record| record.checks.clone()).unwrap_or_default();
        let host = match agent(view, name) {
            Some((host, check)) => {
                checks.insert(Id::derived(AGENT_CHECK), Box::new(check));
                host
            }
            None => record?.external.clone()?,
        };
        let coordinate = record.and_then(|record| record.coordinate.clone());
        Some(Node { name: name.clone(), host, has_agent: has_agent(view, name), checks, coordinate })
    }

    /// Stands in for a node that has left and still has endpoints.
    pub fn left(name: &Id) -> Node {
        let checks = [(Id::derived(AGENT_CHECK), agent_check(Health::Critical, "the node has left").into())].into();
        Node { name: name.clone(), host: Host::default(), has_agent: false, checks, coordinate: None }
    }

    /// The worst status of its checks.
    pub fn health(&self) -> Health {
        self.checks.values().map(|check| check.status).max().unwrap_or(Health::Passing)
    }
}

/// Whether the cluster has an agent of this name, alive or failed.
pub(super) fn has_agent(view: &View, name: &Id) -> bool {
    agent(view, name).is_some()
}

fn agent(view: &View, name: &Id) -> Option<(Host, Check)> {
    let name = Name::new(name.as_str()).ok()?;
    let (node, member) = (view.nodes.get(&name), view.members.get(&name).filter(|member| member.agent));
    let address = match (node, member) {
        (Some(node), _) => node.address.clone(),
        (None, Some(member)) if member.standing != Standing::Left => {
            member.address.parse::<SocketAddr>().ok()?.ip().to_string()
        }
        (None, _) => return None,
    };
    let (status, output) = match view.is_unreachable(&name) && !view.is_restarting(&name) {
        true => (Health::Critical, "the node has failed"),
        false => (Health::Passing, "the agent is alive"),
    };
    let [lan, wan] = if address.contains(':') { ["lan_ipv6", "wan_ipv6"] } else { ["lan_ipv4", "wan_ipv4"] };
    let tagged_addresses = ["lan", "wan", lan, wan].map(|network| (network.to_owned(), address.clone())).into();
    let host = Host { address, tagged_addresses, meta: view.tags(&name).cloned().unwrap_or_default() };
    Some((host, agent_check(status, output)))
}

fn agent_check(status: Health, output: &str) -> Check {
    Check::fixed("Serf Health Status", status, output)
}
