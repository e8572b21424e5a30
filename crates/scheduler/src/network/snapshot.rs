//! The records that a node's network follows from.

use regrow_model::desired::Assignment;
use regrow_model::link::CommandLinks;
use regrow_model::observed::Endpoint;
use regrow_model::spec::NodeNetwork;
use regrow_model::tunnel::{Tunnel, TunnelState};
use regrow_model::{Entry, InstanceId, Name, View};
use std::collections::{BTreeMap, BTreeSet};

/// It shares the records with the view, so it is cheap enough to be taken inside the agent's loop.
pub struct NetworkSnapshot {
    /// The node.
    pub node: Name,
    /// The node's own address.
    pub address: String,
    /// Those of this node that need the network.
    pub assignments: Vec<(InstanceId, Entry<Assignment>)>,
    /// Those of their groups that strangers may call.
    pub public_groups: BTreeSet<Name>,
    /// Those whose services and groups still exist.
    pub commands: CommandLinks,
    /// Of the services that are called here.
    pub endpoints: BTreeMap<Name, Vec<Entry<Endpoint>>>,
    /// `None`: the spec asks for no private network.
    pub settings: Option<NodeNetwork>,
    /// All, if the node has one.
    pub tunnels: BTreeMap<Name, Entry<Tunnel>>,
    /// The node's last report.
    pub reported: Option<Entry<TunnelState>>,
}

impl NetworkSnapshot {
    /// Takes it from a view.
    pub fn of(view: &View, node: &Name, mut commands: CommandLinks) -> NetworkSnapshot {
        let has_tunnel = view.tunnels.contains_key(node);
        let own = view.assignments.on(node).filter(|(_, it)| has_tunnel || !it.workload.connectivity().is_empty());
        let assignments: Vec<_> = own.map(|(id, it)| (id.clone(), it.clone())).collect();
        let is_public = |group: &&Name| view.groups.get(*group).is_some_and(|group| group.spec.public == Some(true));
        let public_groups = assignments.iter().map(|(id, _)| &id.group).filter(is_public).cloned().collect();
        let exists =
            |name: &Name| view.services.contains_key(name) || view.registrations.of(name.as_str()).next().is_some();
        commands.retain(|group, links| {
            links.retain(|_, link| exists(&link.service));
            !links.is_empty() && group.as_ref().is_none_or(|group| view.groups.contains_key(group))
        });
        let mut endpoints = BTreeMap::new();
        for links in assignments.iter().map(|(_, it)| &it.workload.connectivity().links).chain(commands.values()) {
            for link in links.values().filter(|link| link.ports.is_some()) {
                let all =
                    || view.endpoints.get(&link.service).into_iter().flat_map(BTreeMap::values).cloned().collect();
                endpoints.entry(link.service.clone()).or_insert_with(all);
            }
        }
        NetworkSnapshot {
            node: node.clone(),
            address: view.nodes.get(node).map(|node| node.address.clone()).unwrap_or_default(),
            assignments,
            public_groups,
            commands,
            endpoints,
            settings: super::settings(view).cloned(),
            tunnels: if has_tunnel { view.tunnels.clone() } else { BTreeMap::new() },
            reported: view.tunnel_states.get(node).cloned(),
        }
    }

    /// Whether the addresses of this node's containers matter.
    pub fn has_containers(&self) -> bool {
        self.assignments.iter().any(|(_, it)| it.workload.is_bridged()) || self.commands.keys().any(Option::is_some)
    }

    /// The node's place in the private network.
    pub fn own_tunnel(&self) -> Option<&Tunnel> {
        self.tunnels.get(&self.node).map(|it| &**it)
    }
}
