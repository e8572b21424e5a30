//! The addresses that an instance gets for the services that it calls.

use regrow_model::limits::NAMED_INSTANCES_MAX;
use regrow_model::link::{self, LinkPorts, ServiceLink};
use regrow_model::primary::PrimaryState;
use regrow_model::spec::{Group, LinkVariable};
use regrow_model::{InstanceId, Name, View};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// The addresses for the callers on one node.
#[derive(Clone, Copy)]
pub struct Addresses<'a> {
    pub(super) view: &'a View,
    pub(super) node: &'a Name,
}

impl<'a> Addresses<'a> {
    /// Those on a node.
    pub fn on(view: &'a View, node: &'a Name) -> Addresses<'a> {
        Addresses { view, node }
    }

    /// The text that a variable stands for; `None`: its group is gone, or has no service.
    pub fn value(self, variable: &LinkVariable) -> Option<String> {
        let (address, link) = self.link(variable)?;
        let instance = |id: InstanceId| link::instance_address(address, &id).to_string();
        Some(match variable {
            LinkVariable::Service(_) => format!("{address}:{}", link::PORT),
            LinkVariable::Instance(id) => instance(id.clone()),
            LinkVariable::Members(group) => {
                let size = self.view.groups.get(group)?.spec.size;
                Vec::from_iter(link.instances().filter(|id| id.slot < size).map(instance)).join(",")
            }
        })
    }

    /// The links that these variables need.
    pub fn links(self, variables: impl IntoIterator<Item = LinkVariable>) -> BTreeMap<Ipv4Addr, ServiceLink> {
        let mut links = BTreeMap::new();
        variables.into_iter().filter_map(|variable| self.link(&variable)).for_each(|link| add(&mut links, link));
        links
    }

    pub(super) fn is_unprivileged(self) -> bool {
        self.view.nodes.get(self.node).is_some_and(|node| node.unprivileged)
    }

    /// The name of the cluster counts, so that two clusters can share a machine.
    pub(super) fn service(self, name: &Name) -> Ipv4Addr {
        let cluster = self.view.cluster.as_ref().map_or("", |cluster| cluster.name.as_str());
        link::address_in(
            if self.is_unprivileged() { link::LOOPBACK } else { link::NAMED },
            &format!("{cluster}/{name}"),
        )
    }

    /// The link to a group, with all its instances and ports.
    pub(super) fn group(self, name: &Name, group: &Group) -> Option<(Ipv4Addr, ServiceLink)> {
        let service = group.service.as_ref()?;
        let ports = match group.is_bridged() {
            true => {
                // A port at one address of a node is not meant for other nodes.
                let is_open = group.host_address.is_none_or(|address| address.is_unspecified());
                LinkPorts::Inside { published: group.port.fixed().filter(|_| is_open && !super::is_in_use(self.view)) }
            }
            false => group.node_ports().fixed().map_or(LinkPorts::Drawn, LinkPorts::Fixed),
        };
        let members = [(name.clone(), group.size.min(NAMED_INSTANCES_MAX))].into();
        Some((self.service(service), ServiceLink { ports: Some(ports), members, ..ServiceLink::to(service) }))
    }

    fn link(self, variable: &LinkVariable) -> Option<(Ipv4Addr, ServiceLink)> {
        match variable {
            LinkVariable::Service(name) => Some((self.service(name), ServiceLink::to(name))),
            LinkVariable::Instance(InstanceId { group, .. }) | LinkVariable::Members(group) => {
                let (address, mut link) = self.group(group, &self.view.groups.get(group)?.spec)?;
                // The primary of a group that shrinks stays until a replica has caught up with it.
                if let Some(primary) = PrimaryState::of(self.view, &link.service).and_then(|primary| primary.instance())
                {
                    let count = link.members.entry(group.clone()).or_default();
                    *count = (*count).max(primary.slot + 1).min(NAMED_INSTANCES_MAX);
                }
                Some((address, link))
            }
        }
    }
}

/// Adds a link to others.
pub(super) fn add(links: &mut BTreeMap<Ipv4Addr, ServiceLink>, (address, link): (Ipv4Addr, ServiceLink)) {
    links.entry(address).and_modify(|known| known.merge(&link)).or_insert(link);
}
