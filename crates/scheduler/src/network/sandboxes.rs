//! The records that the firewall of a node's sandboxes and closed ports follows from.

use crate::proxies;
use crate::substitute::uses_port;
use regrow_model::desired::{Assignment, Group};
use regrow_model::link::ContainerAddress;
use regrow_model::observed::Phase;
use regrow_model::sandbox::AppTraffic;
use regrow_model::{Entry, InstanceId, Name, Standing, View, Workload, format, spec};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// It shares the records with the view, and is empty for a node that has neither.
#[derive(Default)]
pub struct NodeSandboxes {
    /// All of the node, also those without a sandbox.
    assignments: BTreeMap<InstanceId, Entry<Assignment>>,
    groups: BTreeMap<Name, Entry<Group>>,
    commands: BTreeMap<Name, AppTraffic>,
    /// The instances without a sandbox whose ports are closed.
    closed: BTreeSet<InstanceId>,
    /// Those of them that do not run yet.
    starting: BTreeSet<InstanceId>,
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
    /// The instance has no sandbox, and only nodes may call it.
    pub is_closed: bool,
    /// Docker forwards it to a container.
    pub is_bridged: bool,
}

/// Whether only nodes may call an instance that has no sandbox. That lasts while a removed group stops.
///
/// A node on loopback tells its instances that address, and an agent that is not root has no firewall.
pub(crate) fn has_closed_ports(view: &View, id: &InstanceId, assignment: &Assignment) -> bool {
    let is_private = |spec: &spec::Group| spec.public == Some(false) && spec.host_address.is_none() && has_port(spec);
    let has_firewall = view.nodes.get(&assignment.node).is_none_or(|node| node.user.is_none());
    assignment.workload.sandbox().is_none()
        && view.groups.get(&id.group).is_none_or(|group| is_private(&group.spec))
        && has_firewall
        && !is_on_loopback(assignment)
}

/// Every instance is given a number, which another program can have if the group does not use it.
fn has_port(group: &spec::Group) -> bool {
    group.service.is_some() || uses_port(group) || group.node_ports().fixed().is_some()
}

/// Whether an instance is told an address that no other host reaches.
pub fn is_on_loopback(assignment: &Assignment) -> bool {
    assignment.address.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

impl NodeSandboxes {
    /// `commands`: the traffic of the shells and jobs of each app.
    pub fn of(view: &View, node: &Name, commands: BTreeMap<Name, AppTraffic>) -> NodeSandboxes {
        let own = || view.assignments.on(node);
        let closed = own().filter(|(id, assignment)| has_closed_ports(view, id, assignment));
        let closed = BTreeSet::from_iter(closed.map(|(id, _)| id.clone()));
        let has_sandbox = own().any(|(_, assignment)| assignment.workload.sandbox().is_some());
        if commands.is_empty() && closed.is_empty() && !has_sandbox {
            return NodeSandboxes::default();
        }
        let of_nodes = view.nodes.values().filter_map(|node| node.address.parse().ok());
        let further = view.nodes.values().flat_map(|node| node.other_addresses.iter().copied());
        // The record of a node ends with its agent's lease, while its proxy and its instances go on.
        let members = view.members.values().filter(|member| member.agent && member.standing != Standing::Left);
        let of_members = members.filter_map(|member| Some(member.address.parse::<SocketAddr>().ok()?.ip()));
        let of_tunnels = view.tunnels.values().map(|tunnel| tunnel.endpoint.ip());
        let proxy = proxies::settings(view);
        let of_tcp_routes = view.routes.values().filter_map(|route| route.spec.port);
        let is_running = |id: &InstanceId| {
            view.instances.get(id).is_some_and(|life| life.node == *node && life.phase == Phase::Running)
        };
        NodeSandboxes {
            assignments: own().map(|(id, assignment)| (id.clone(), assignment.clone())).collect(),
            groups: own().filter_map(|(id, _)| Some((id.group.clone(), view.groups.get(&id.group)?.clone()))).collect(),
            commands,
            starting: closed.iter().filter(|id| !is_running(id)).cloned().collect(),
            closed,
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

    /// Whether a container is an instance with closed ports.
    pub fn is_closed(&self, container: &ContainerAddress) -> bool {
        container.instance.as_ref().is_some_and(|(id, _)| self.closed.contains(id))
    }

    /// Where the instances with closed ports will listen that do not run yet.
    pub fn sockets_to_close(&self) -> impl Iterator<Item = SocketAddr> {
        let assignments = self.starting.iter().map(|id| &self.assignments[id]);
        assignments.filter_map(|it| Some(SocketAddr::new(it.address.parse().ok()?, it.port)))
    }

    /// The ports of all instances of the node.
    pub fn ports(&self) -> BTreeSet<InstancePort<'_>> {
        let is_published = |group| self.groups.get(group).is_some_and(|group| group.spec.host_address.is_some());
        let assignments = self.assignments.iter();
        assignments
            .flat_map(|(id, it)| InstancePort::of(it, is_published(&id.group), self.closed.contains(id)))
            .collect()
    }

    /// The ports that the starts of instances without a sandbox wait for.
    pub fn closed_ports(&self) -> BTreeSet<u16> {
        self.closed.iter().map(|id| self.assignments[id].port).collect()
    }
}

impl InstancePort<'_> {
    fn of(assignment: &Assignment, is_published: bool, is_closed: bool) -> Vec<InstancePort<'_>> {
        let workload = &assignment.workload;
        let mut host = &assignment.address;
        let mut ports = vec![assignment.port];
        let is_bridged = workload.is_bridged();
        if let Workload::Docker(container) = workload
            && is_bridged
        {
            let Some(publish) = &container.publish else { return Vec::new() };
            host = &publish.address;
            ports.extend(publish.extra.iter().map(|extra| extra.host));
        }
        let app = workload.sandbox().map(|sandbox| &sandbox.app.name);
        let address = host.parse().ok().filter(|address: &IpAddr| !address.is_unspecified());
        let private_address = workload.connectivity().private_address.map(IpAddr::V4);
        let is_exposed = address.is_none_or(|address| !address.is_loopback() && Some(address) != private_address);
        ports
            .into_iter()
            .map(|port| InstancePort { app, address, port, is_exposed, is_published, is_closed, is_bridged })
            .collect()
    }
}
