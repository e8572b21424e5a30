//! The records that the firewall of a node's sandboxes follows from.

use crate::features::route;
use regrow_model::desired::{Assignment, Group};
use regrow_model::link::ContainerAddress;
use regrow_model::sandbox::AppTraffic;
use regrow_model::{Entry, InstanceId, Name, Standing, View, Workload, format};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// It shares the records with the view, and is empty for a node without a sandbox.
#[derive(Default)]
pub struct NodeSandboxes {
    /// All of the node, also those without a sandbox.
    assignments: BTreeMap<InstanceId, Entry<Assignment>>,
    groups: BTreeMap<Name, Entry<Group>>,
    commands: BTreeMap<Name, AppTraffic>,
    /// The own addresses of the nodes.
    pub node_addresses: BTreeSet<IpAddr>,
    /// Those are all. While a control node has the previous release, a worker may lack the other workers.
    pub knows_all_nodes: bool,
    /// The ports at which the proxy serves routes.
    pub route_ports: BTreeSet<u16>,
}

/// The port of an instance on its node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstancePort<'a> {
    /// `None`: the instance has no sandbox.
    pub app: Option<&'a Name>,
    /// `None`: any address of the node.
    pub address: Option<IpAddr>,
    /// The port's number.
    pub port: u16,
    /// Its address is neither private nor on loopback, so strangers can send to it.
    pub is_exposed: bool,
    /// Its group has a `host_address`, so anybody may call it.
    pub is_published: bool,
}

impl NodeSandboxes {
    /// `commands`: the traffic of the shells and jobs of each app.
    pub fn of(view: &View, node: &Name, commands: BTreeMap<Name, AppTraffic>) -> NodeSandboxes {
        let own = || view.assignments.on(node);
        if commands.is_empty() && own().all(|(_, assignment)| assignment.workload.sandbox().is_none()) {
            return NodeSandboxes::default();
        }
        let of_nodes = view.nodes.values().filter_map(|node| node.address.parse().ok());
        let further = view.nodes.values().flat_map(|node| node.other_addresses.iter().copied());
        // The record of a node ends with its agent's lease, while its proxy and its instances go on.
        let members = view.members.values().filter(|member| member.agent && member.standing != Standing::Left);
        let of_members = members.filter_map(|member| Some(member.address.parse::<SocketAddr>().ok()?.ip()));
        let of_tunnels = view.tunnels.values().map(|tunnel| tunnel.endpoint.ip());
        let proxy = route::settings(view);
        let of_tcp_routes = view.routes.values().filter_map(|route| route.spec.port);
        NodeSandboxes {
            assignments: own().map(|(id, assignment)| (id.clone(), assignment.clone())).collect(),
            groups: own().filter_map(|(id, _)| Some((id.group.clone(), view.groups.get(&id.group)?.clone()))).collect(),
            commands,
            node_addresses: of_nodes.chain(further).chain(of_members).chain(of_tunnels).collect(),
            knows_all_nodes: format::is_current(view),
            route_ports: of_tcp_routes.chain([proxy.http, proxy.https]).collect(),
        }
    }

    /// The traffic of each sandboxed app on the node.
    pub fn apps(&self) -> BTreeMap<Name, AppTraffic> {
        let mut apps = self.commands.clone();
        for (id, assignment) in &self.assignments {
            let Some(sandbox) = assignment.workload.sandbox() else { continue };
            let newest = self.groups.get(&id.group).and_then(|group| group.spec.app_sandbox.as_deref());
            let app =
                newest.filter(|newest| newest.is_database && newest.name == sandbox.app.name).unwrap_or(&sandbox.app);
            apps.entry(app.name.clone()).or_default().merge(&AppTraffic::of(&id.group, &assignment.workload, app));
        }
        apps
    }

    /// Whether the addresses of the node's containers matter.
    pub fn has_containers(&self) -> bool {
        self.assignments.values().any(|assignment| assignment.workload.is_bridged())
            || self.commands.values().any(|traffic| !traffic.container_groups.is_empty())
    }

    /// Whether a container is known to have no sandbox. Its group can have both kinds during a release.
    pub fn is_unconfined(&self, container: &ContainerAddress) -> bool {
        match &container.instance {
            Some((id, _)) => self.assignments.get(id).is_some_and(|assignment| assignment.workload.sandbox().is_none()),
            None => self.groups.get(&container.group).is_some_and(|group| group.spec.app_sandbox.is_none()),
        }
    }

    /// The ports of all instances of the node.
    pub fn ports(&self) -> BTreeSet<InstancePort<'_>> {
        let is_published = |group| self.groups.get(group).is_some_and(|group| group.spec.host_address.is_some());
        self.assignments.iter().flat_map(|(id, it)| InstancePort::of(it, is_published(&id.group))).collect()
    }
}

impl InstancePort<'_> {
    fn of(assignment: &Assignment, is_published: bool) -> Vec<InstancePort<'_>> {
        let workload = &assignment.workload;
        let mut host = &assignment.address;
        let mut ports = vec![assignment.port];
        if let Workload::Docker(container) = workload
            && workload.is_bridged()
        {
            let Some(publish) = &container.publish else { return Vec::new() };
            host = &publish.address;
            ports.extend(publish.extra.iter().map(|extra| extra.host));
        }
        let app = workload.sandbox().map(|sandbox| &sandbox.app.name);
        let address = host.parse().ok().filter(|address: &IpAddr| !address.is_unspecified());
        let private_address = workload.connectivity().private_address.map(IpAddr::V4);
        let is_exposed = address.is_none_or(|address| !address.is_loopback() && Some(address) != private_address);
        ports.into_iter().map(|port| InstancePort { app, address, port, is_exposed, is_published }).collect()
    }
}
