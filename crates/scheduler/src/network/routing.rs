//! Which addresses a node serves, who may call them, and where they lead.

use super::snapshot::NetworkSnapshot;
use regrow_model::link::{self, CallOrigin, ContainerAddress, LinkPorts, Served, ServiceLink};
use regrow_model::observed::{Endpoint, EndpointState, Role};
use regrow_model::{InstanceId, Name};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};

/// The addresses of a node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeRouting {
    /// The services, by their addresses.
    pub links: BTreeMap<Ipv4Addr, ServiceLink>,
    /// The addresses at which the proxy takes the calls to them.
    pub listeners: BTreeSet<Ipv4Addr>,
    /// For each service of containers, the addresses at which this node reaches all ports of its instances.
    pub containers: BTreeMap<Name, BTreeMap<InstanceId, Ipv4Addr>>,
    /// Whether the kernel is set up for each link.
    pub served: Served,
    /// The listener for containers.
    pub gateway: Option<Ipv4Addr>,
    /// For the address of each container, the addresses that it may call.
    pub callers: BTreeMap<Ipv4Addr, BTreeSet<Ipv4Addr>>,
    /// The instances, by their addresses.
    pub instances: BTreeMap<Ipv4Addr, InstanceTarget>,
    /// The addresses that processes call. Only these are the node's own: any program that listens on all addresses answers there.
    pub local: BTreeSet<Ipv4Addr>,
    /// For the address of a service, the container that gets its UDP.
    pub udp: BTreeMap<Ipv4Addr, Ipv4Addr>,
    /// The node of each routed address that is elsewhere.
    pub remote: BTreeMap<Ipv4Addr, Name>,
    /// The container of each routed address that is here.
    pub hosted: BTreeMap<Ipv4Addr, Ipv4Addr>,
}

/// Where the address of an instance leads.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InstanceTarget {
    /// These ports lead to its endpoint.
    pub ports: BTreeMap<u16, SocketAddrV4>,
    /// All others lead to the same port here; `None`: they are refused.
    pub host: Option<Ipv4Addr>,
}

impl NodeRouting {
    /// `gateway`: an address that no other agent on the machine has.
    pub fn of(snapshot: &NetworkSnapshot, containers: &[ContainerAddress], gateway: Ipv4Addr) -> NodeRouting {
        let mut routing = NodeRouting::default();
        let mut by_group: BTreeMap<&Name, BTreeSet<Ipv4Addr>> = BTreeMap::new();
        for (group, address, link) in wanted(snapshot) {
            let caller = if group.is_some() { CallOrigin::Container } else { CallOrigin::Process };
            let known = routing.links.entry(address).or_insert_with(|| link.clone());
            let verdict = routing.served.entry((address, caller)).or_insert(Ok(()));
            if known.service != link.service {
                *verdict = Err(format!("{} and {} have the same address; rename one", known.service, link.service));
                continue;
            }
            known.merge(link);
            routing.listeners.insert(if group.is_some() { *routing.gateway.insert(gateway) } else { address });
            let addresses = link.addresses(address);
            group.map_or(&mut routing.local, |group| by_group.entry(group).or_default()).extend(addresses);
        }
        routing.local.extend(routing.gateway);
        for container in containers {
            let allowed = by_group.get(&container.group).cloned().unwrap_or_default();
            routing.callers.extend(container.addresses.iter().map(|address| (*address, allowed.clone())));
        }
        let own = containers.iter().filter_map(|it| Some((it.instance.clone()?, *it.addresses.first()?))).collect();
        routing.add_targets(snapshot, &own);
        routing
    }

    /// Whether it needs iptables. Processes reach services without.
    pub fn translates(&self) -> bool {
        self.gateway.is_some() || !self.instances.is_empty()
    }

    /// `own`: the address of each incarnation that is a container here.
    fn add_targets(&mut self, snapshot: &NetworkSnapshot, own: &BTreeMap<(InstanceId, u64), Ipv4Addr>) {
        let (mut remote, mut instances) = (Vec::new(), Vec::new());
        for (address, link) in &self.links {
            let endpoints = snapshot.endpoints.get(&link.service).map_or(&[][..], Vec::as_slice);
            let containers = self.containers.entry(link.service.clone()).or_default();
            for endpoint in endpoints.iter().filter(|_| matches!(link.ports, Some(LinkPorts::Inside { .. }))) {
                let (id, routed) = (&endpoint.instance, link::routed_address(&endpoint.instance));
                if endpoint.node == snapshot.node {
                    containers.extend(own.get(&(id.clone(), endpoint.incarnation)).map(|it| (id.clone(), *it)));
                } else if snapshot.tunnels.contains_key(&endpoint.node) {
                    containers.insert(id.clone(), routed);
                    remote.push((routed, (id.clone(), endpoint.node.clone())));
                }
            }
            let targets = udp_targets(endpoints.iter().map(|endpoint| &**endpoint));
            let container = targets.iter().find_map(|endpoint| containers.get(&endpoint.instance));
            self.udp.extend(container.map(|container| (*address, *container)));
            for id in link.instances() {
                let endpoint = endpoints.iter().find(|it| it.instance == id);
                let target =
                    endpoint.map(|it| InstanceTarget::of(link, it, containers.get(&id).copied())).unwrap_or_default();
                instances.push((link::instance_address(*address, &id), target));
            }
        }
        self.instances = unambiguous(instances);
        self.remote = unambiguous(remote).into_iter().map(|(routed, (_, node))| (routed, node)).collect();
        for containers in self.containers.values_mut() {
            containers.retain(|_, address| !link::ROUTED.contains(&*address) || self.remote.contains_key(address));
        }
        let hosted = own.iter().filter(|_| snapshot.own_tunnel().is_some());
        self.hosted = unambiguous(hosted.map(|((id, _), address)| (link::routed_address(id), *address)));
    }
}

impl InstanceTarget {
    fn of(link: &ServiceLink, endpoint: &Endpoint, container: Option<Ipv4Addr>) -> InstanceTarget {
        let address = endpoint.address.parse().ok();
        let (host, published) = match link.ports {
            Some(LinkPorts::Inside { published }) => (container, published.filter(|_| container.is_none())),
            Some(LinkPorts::Drawn | LinkPorts::Fixed(_)) | None => (address, None),
        };
        let to_endpoint = |port| Some((port, SocketAddrV4::new(address?, endpoint.port)));
        InstanceTarget { ports: published.into_iter().chain([link::PORT]).filter_map(to_endpoint).collect(), host }
    }
}

/// The endpoints in rotation. If they have roles, only an uncontested primary.
fn udp_targets<'a>(endpoints: impl Iterator<Item = &'a Endpoint>) -> Vec<&'a Endpoint> {
    let mut targets = Vec::from_iter(endpoints.filter(|endpoint| endpoint.state == EndpointState::Passing));
    if targets.iter().all(|endpoint| endpoint.role.is_none()) {
        return targets;
    }
    targets.retain(|endpoint| endpoint.role == Some(Role::Primary));
    if targets.len() == 1 { targets } else { Vec::new() }
}

/// All links of a node, the newest last. Those of a container have its group.
fn wanted(snapshot: &NetworkSnapshot) -> impl Iterator<Item = (Option<&Name>, Ipv4Addr, &ServiceLink)> {
    let mut assignments = Vec::from_iter(&snapshot.assignments);
    assignments.sort_by_key(|(_, it)| it.revision);
    let of_instances = assignments
        .into_iter()
        .map(|(id, it)| (it.workload.is_bridged().then_some(&id.group), &it.workload.connectivity().links));
    let all = snapshot.commands.iter().map(|(group, links)| (group.as_ref(), links)).chain(of_instances);
    all.flat_map(|(group, links)| links.iter().map(move |(address, link)| (group, *address, link)))
}

/// Addresses follow from names, so two can be the same. Such an address then leads to neither.
fn unambiguous<T: PartialEq>(pairs: impl IntoIterator<Item = (Ipv4Addr, T)>) -> BTreeMap<Ipv4Addr, T> {
    let (mut all, mut ambiguous) = (BTreeMap::new(), BTreeSet::new());
    for (address, value) in pairs {
        ambiguous.extend(all.get(&address).filter(|known| **known != value).map(|_| address));
        all.insert(address, value);
    }
    all.retain(|address, _| !ambiguous.contains(address));
    all
}
