//! The inputs, the names of chains and the matches that all parts of the rules share.

use crate::decide::chains::{Chain, full_name};
use crate::decide::family::IpFamily;
use crate::decide::firewall::ALL;
use regrow_model::Name;
use regrow_model::link::ContainerAddress;
use regrow_model::sandbox::{AppTraffic, user_id};
use regrow_model::spec::Ports;
use regrow_scheduler::network::{InstancePort, NetworkSnapshot, NodeRouting, NodeSandboxes};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

const PROTOCOLS: [&str; 2] = ["tcp", "udp"];
/// The interfaces of the private network.
pub(super) const TUNNEL: &str = "regrow+";
pub(super) const TO_THIS_NODE: &str = "-m addrtype --dst-type LOCAL";

/// Everything that the rules of a node follow from.
pub(crate) struct SandboxInputs<'a> {
    pub(crate) network: &'a NetworkSnapshot,
    pub(crate) routing: &'a NodeRouting,
    pub(crate) sandboxes: &'a NodeSandboxes,
    pub(crate) containers: &'a [ContainerAddress],
}

/// The sockets and interfaces of the node that the rules depend on.
pub(crate) struct KernelState {
    /// See [`tunnel_ports`](super::tunnel_ports).
    pub(crate) tunnel_ports: BTreeSet<u16>,
    /// See [`container_bridges`](super::container_bridges).
    pub(crate) container_bridges: BTreeSet<String>,
    /// The ports that an instance is to get, and another program holds.
    pub(crate) taken_ports: BTreeSet<u16>,
}

/// Writes the chains of one family.
pub(super) struct RuleWriter<'a> {
    pub(super) id: &'a str,
    pub(super) family: IpFamily,
    pub(super) inputs: &'a SandboxInputs<'a>,
    pub(super) facts: &'a KernelState,
    pub(super) apps: BTreeMap<Name, AppTraffic>,
    pub(super) ports: BTreeSet<InstancePort<'a>>,
}

/// The chains that rules jump to.
#[derive(Clone, Copy, Debug)]
pub(super) enum ChainName {
    Process,
    App(u32),
    NodePort,
    Target,
    Node,
    OwnPort,
    Reply,
    Listener,
    Caller,
    Closed,
    Allow,
    Deny,
}

impl RuleWriter<'_> {
    pub(super) fn containers(&self, is_wanted: impl Fn(&ContainerAddress) -> bool) -> BTreeSet<Ipv4Addr> {
        let wanted =
            self.inputs.containers.iter().filter(|container| self.family == IpFamily::V4 && is_wanted(container));
        wanted.flat_map(|container| container.addresses.iter().copied()).collect()
    }

    pub(super) fn containers_of(&self, traffic: &AppTraffic) -> BTreeSet<Ipv4Addr> {
        self.containers(|container| traffic.container_groups.contains(&container.group))
    }

    /// The match for the addresses of all services and instances.
    pub(super) fn calls_by_name(&self) -> Option<String> {
        (self.family == IpFamily::V4).then(|| called_address(ALL))
    }

    /// A rule after which the chain goes on.
    pub(super) fn call(&self, chain: ChainName, matches: &str) -> String {
        format!("{matches} -j {}", full_name(self.id, &chain.name()))
    }

    /// A rule that ends its chain if it matches.
    pub(super) fn go_to(&self, chain: ChainName, matches: &str) -> String {
        format!("{matches} -g {}", full_name(self.id, &chain.name()))
    }
}

impl ChainName {
    pub(super) fn of_app(app: &Name) -> ChainName {
        ChainName::App(user_id(app, None))
    }

    pub(super) fn name(self) -> String {
        match self {
            ChainName::App(id) => id.to_string(),
            named => format!("{named:?}").to_uppercase(),
        }
    }

    pub(super) fn chain(self, rules: Vec<String>) -> Chain {
        Chain::new("mangle", &self.name(), &[], rules)
    }
}

/// All users of an app have its group.
pub(super) fn sent_by(app: &Name) -> String {
    format!("-m owner --gid-owner {}", user_id(app, None))
}

/// The matches for the ports that the caller has named, before any translation.
pub(super) fn called_ports(Ports { first, last }: Ports) -> [String; 2] {
    PROTOCOLS.map(|protocol| format!("-p {protocol} -m conntrack --ctorigdstport {first}:{last}"))
}

/// The match for the address that the caller has named.
pub(super) fn called_address(address: impl std::fmt::Display) -> String {
    format!("-m conntrack --ctorigdst {address}")
}
