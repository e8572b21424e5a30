//! The names by which an instance reaches services and other instances, resolved to addresses.
//!
//! An address follows from a name alone, so it is the same on every node and needs no record. All are in `240.0.0.0/5`, which
//! no network routes (RFC 1112, section 4). Design: `docs/design/0073-network.md`.

use crate::{Digest, InstanceId, Name, Workload};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// At the address of a service or an instance, this port leads to the one that it serves on.
pub const PORT: u16 = 7948;

/// The addresses of services and instances.
pub const NAMED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 6);
/// The addresses of services for an agent that may not change its node's network.
pub const LOOPBACK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(127, 128, 0, 0), 9);
/// The addresses at which the private network reaches containers.
pub const ROUTED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(244, 0, 0, 0), 6);

/// The services, host names and private address that an instance needs on its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Connectivity {
    /// The services that it calls, by their addresses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub links: BTreeMap<Ipv4Addr, ServiceLink>,
    /// For a container, the lines of `/etc/hosts` that lead to them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<String, Ipv4Addr>,
    /// It listens on this address of the private network.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_address: Option<Ipv4Addr>,
}

/// A service that an instance calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceLink {
    /// Its name.
    pub service: Name,
    /// Where other ports than [`PORT`] lead; `None`: nowhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<LinkPorts>,
    /// For each of its groups, how many instances have an address of their own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub members: BTreeMap<Name, u32>,
    /// The instance does not start without it. Otherwise it falls back on Docker's names, which end at its node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_required: bool,
}

/// The ports of a service's instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkPorts {
    /// They listen on a port that the node has drawn, so every port leads there.
    Drawn,
    /// They listen on this port of the node.
    Fixed(u16),
    /// They are containers, and each port leads to the same one inside.
    Inside {
        /// This one goes through its published port instead, which other nodes reach without the private network.
        published: Option<u16>,
    },
}

/// From where an address is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallOrigin {
    /// From the node's own network.
    Process,
    /// From a container with a network of its own.
    Container,
}

/// For each address that is wanted, whether the node serves it, or why not.
pub type Served = BTreeMap<(Ipv4Addr, CallOrigin), Result<(), String>>;

/// The links of commands that have no assignment: for containers by their group, and those of all processes.
pub type CommandLinks = BTreeMap<Option<Name>, BTreeMap<Ipv4Addr, ServiceLink>>;

/// A container of an agent that runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContainerAddress {
    /// Its group.
    pub group: Name,
    /// Its slot and incarnation; `None`: it runs a one-off command.
    pub instance: Option<(InstanceId, u64)>,
    /// One for each of its networks.
    pub addresses: BTreeSet<Ipv4Addr>,
}

impl CallOrigin {
    /// That of an instance.
    pub fn of(workload: &Workload) -> CallOrigin {
        if workload.is_bridged() { CallOrigin::Container } else { CallOrigin::Process }
    }
}

impl Connectivity {
    /// Whether it needs nothing.
    pub fn is_empty(&self) -> bool {
        *self == Connectivity::default()
    }
}

impl ServiceLink {
    /// A link that has only [`PORT`].
    pub fn to(service: &Name) -> ServiceLink {
        ServiceLink { service: service.clone(), ports: None, members: BTreeMap::new(), is_required: true }
    }

    /// Adds what a newer link to the same service needs.
    pub fn merge(&mut self, newer: &ServiceLink) {
        self.ports = newer.ports.or(self.ports);
        self.is_required |= newer.is_required;
        for (group, count) in &newer.members {
            let known = self.members.entry(group.clone()).or_default();
            *known = (*known).max(*count);
        }
    }

    /// Its own address, and those of its instances.
    pub fn addresses(&self, own: Ipv4Addr) -> impl Iterator<Item = Ipv4Addr> {
        self.instances().map(move |id| instance_address(own, &id)).chain([own])
    }

    /// The instances that have addresses.
    pub fn instances(&self) -> impl Iterator<Item = InstanceId> {
        self.members.iter().flat_map(|(group, count)| (0..*count).map(|slot| InstanceId { group: group.clone(), slot }))
    }
}

/// The address of an instance. `service`: the address of its link.
pub fn instance_address(service: Ipv4Addr, instance: &InstanceId) -> Ipv4Addr {
    address_in(NAMED, &format!("{service}/{instance}"))
}

/// The address at which the private network reaches an instance's container.
pub fn routed_address(instance: &InstanceId) -> Ipv4Addr {
    address_in(ROUTED, &instance.to_string())
}

/// The address of a name. It must never change: running programs have it.
pub fn address_in(range: Ipv4Net, name: &str) -> Ipv4Addr {
    // The first and the last one of a range are not for hosts.
    let count = u64::from(range.hostmask().to_bits()) - 1;
    Ipv4Addr::from_bits(range.network().to_bits() + 1 + (Digest::of([name.as_bytes()]).number() % count) as u32)
}
