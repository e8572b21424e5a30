//! The machines of the cluster, for inventories.

use regrow_model::{Name, Standing, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// A node, or a member of gossip without an agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterHost {
    /// Its IP address.
    pub address: String,
    /// Gossip cannot reach it.
    pub failed: bool,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// The groups that have instances there, healthy or not.
    pub groups: BTreeSet<Name>,
    /// The services that have an endpoint in rotation there.
    pub services: BTreeSet<Name>,
    /// The public keys of its SSH server, each as `TYPE BASE64`.
    pub host_keys: Vec<String>,
}

/// By name.
pub type ClusterHosts = BTreeMap<Name, ClusterHost>;

/// All that have not left.
pub fn hosts(view: &View) -> ClusterHosts {
    let mut all = ClusterHosts::new();
    for (name, member) in view.members.iter().filter(|(_, member)| member.standing != Standing::Left) {
        let Ok(gossip) = member.address.parse::<SocketAddr>() else { continue };
        let (address, failed) = (gossip.ip().to_string(), view.is_unreachable(name));
        all.insert(name.clone(), ClusterHost { address, failed, tags: member.tags.clone(), ..ClusterHost::default() });
    }
    for (name, node) in &view.nodes {
        let host = all
            .entry(name.clone())
            .or_insert_with(|| ClusterHost { tags: node.tags.clone(), ..ClusterHost::default() });
        (host.address, host.host_keys) = (node.address.clone(), node.host_keys.clone());
    }
    for (id, assignment) in view.active_assignments() {
        all.entry(assignment.node.clone()).and_modify(|host| _ = host.groups.insert(id.group.clone()));
    }
    for endpoint in regrow_scheduler::registry::Catalog::of(view).endpoints().filter(|it| it.is_in_rotation()) {
        let service = endpoint.record.service.to_name();
        if service.as_str() != regrow_scheduler::registry::SERVERS {
            all.entry(endpoint.node.name.to_name()).and_modify(|host| _ = host.services.insert(service));
        }
    }
    all
}
