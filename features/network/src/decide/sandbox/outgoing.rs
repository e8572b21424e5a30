//! The calls of an app. It reaches itself, the services in its spec, the routes, DNS and the outside.

use super::verdict::DENIED;
use super::writer::{ChainName, RuleWriter, TO_THIS_NODE, called_address, called_ports, sent_by};
use crate::decide::chains::Chain;
use crate::decide::family::IpFamily;
use regrow_model::Name;
use regrow_model::link::{self, ServiceLink};
use regrow_model::sandbox::{AppTraffic, BRIDGE_PREFIX, bridge_prefix, user_id};
use regrow_model::spec::{Firewall, Ports};
use std::net::{IpAddr, Ipv4Addr};

/// The link-local range of most clouds, and the further addresses of Alibaba, Azure and Oracle.
const METADATA_V4: &[&str] = &["169.254.0.0/16", "100.100.100.200", "168.63.129.16", "192.0.0.192"];
/// Those of AWS, Google, OpenStack, Akamai, Scaleway and Oracle.
const METADATA_V6: &[&str] =
    &["fd00:ec2::/32", "fd20:ce::254", "fe80::a9fe:a9fe", "fd00:a9fe:a9fe::1", "fd00:42::42", "fd00:c1::a9fe:a9fe"];
/// The resolver is often on the node itself, or at the address of the metadata service.
const DNS_PORT: u16 = 53;
/// The first port that Linux gives to a socket which asks for none.
const EPHEMERAL_PORT_MIN: u16 = 32_768;

impl RuleWriter<'_> {
    pub(super) fn outgoing(&self) -> Vec<Chain> {
        let mut chains = vec![
            ChainName::NodePort.chain(self.allow_node_port()),
            ChainName::Target.chain(self.deny_protected_targets()),
            ChainName::Node.chain(self.deny_all_but_routes()),
            ChainName::OwnPort.chain(self.mark_as_pending()),
        ];
        chains
            .extend(self.apps.iter().map(|(app, traffic)| ChainName::of_app(app).chain(self.allow_app(app, traffic))));
        chains
    }

    /// The first packet does not show who listens at a port of this node, so the response decides.
    ///
    /// A datagram has its effect without a response. It may therefore go only to ports that no server chooses.
    pub(super) fn calls_within_an_app(&self) -> [String; 2] {
        ["-p tcp".to_owned(), format!("-p udp --dport {EPHEMERAL_PORT_MIN}:65535")]
            .map(|ports| self.go_to(ChainName::OwnPort, &format!("{ports} {TO_THIS_NODE} -m connmark --mark {DENIED}")))
    }

    fn mark_as_pending(&self) -> Vec<String> {
        self.apps.keys().map(|app| format!("{} -j CONNMARK --set-mark {}", sent_by(app), user_id(app, None))).collect()
    }

    fn allow_app(&self, app: &Name, traffic: &AppTraffic) -> Vec<String> {
        let mut allowed = vec![format!("-o {}+", bridge_prefix(app))];
        allowed.extend(self.containers_of(traffic).iter().map(|address| format!("-d {address}")));
        for own in self.ports.iter().filter(|port| port.app == Some(app)) {
            allowed.extend(self.socket(own.address, own.port));
        }
        for (address, link) in &traffic.links {
            allowed.extend(self.link_targets(*address, link, &traffic.firewall));
        }
        if traffic.firewall.metadata {
            allowed.extend(self.metadata());
        }
        let mut rules = Vec::from_iter(allowed.iter().map(|target| self.go_to(ChainName::Allow, target)));
        let node_ports = traffic.firewall.node_ports.iter().copied().flat_map(called_ports);
        rules.extend(node_ports.map(|ports| self.go_to(ChainName::NodePort, &ports)));
        rules
    }

    /// Any other port at these addresses leads to the node itself.
    fn link_targets(&self, address: Ipv4Addr, link: &ServiceLink, firewall: &Firewall) -> Vec<String> {
        let mut targets = self.socket(Some(address.into()), link::PORT);
        if self.family == IpFamily::V4 {
            // All calls of a container to a service are translated, and end at its instances.
            targets.push(format!("{} --ctstate DNAT", called_address(address)));
        }
        let routing = self.inputs.routing;
        let endpoints = self.inputs.network.endpoints.get(&link.service).into_iter().flatten();
        for endpoint in endpoints.filter(|endpoint| link.members.contains_key(&endpoint.instance.group)) {
            // The members of a cluster tell each other their own addresses.
            if let Ok(own_address) = endpoint.address.parse() {
                targets.extend(self.socket(Some(own_address), endpoint.port));
            }
            let named = link::instance_address(address, &endpoint.instance);
            let Some(target) = routing.instances.get(&named).filter(|_| self.family == IpFamily::V4) else { continue };
            if routing.containers.get(&link.service).is_some_and(|all| all.contains_key(&endpoint.instance)) {
                targets.push(called_address(named));
            } else {
                let mut ports = firewall.node_ports.clone();
                ports.extend(target.ports.keys().copied().chain([endpoint.port]).map(Ports::only));
                let ports = ports.into_iter().flat_map(called_ports);
                targets.extend(ports.map(|ports| format!("{ports} {}", called_address(named))));
            }
        }
        targets
    }

    /// The addresses of services are the node's own too, but lead to other apps.
    fn allow_node_port(&self) -> Vec<String> {
        let mut rules = Vec::from_iter(self.calls_by_name().map(|target| format!("{target} -j RETURN")));
        rules.extend(self.nodes().iter().map(|target| self.go_to(ChainName::Allow, target)));
        rules
    }

    fn deny_protected_targets(&self) -> Vec<String> {
        let deny = |target: String| self.go_to(ChainName::Deny, &target);
        let mut rules = Vec::from_iter(self.calls_by_name().map(deny));
        rules.extend(called_ports(Ports::only(DNS_PORT)).map(|port| format!("{port} -j RETURN")));
        rules.extend(self.metadata().map(deny));
        rules.extend(self.nodes().iter().map(|target| self.go_to(ChainName::Node, target)));
        rules.extend([BRIDGE_PREFIX, "docker", "podman", "cni-podman"].map(|prefix| deny(format!("-o {prefix}+"))));
        rules.extend(self.containers(|_| true).iter().map(|address| deny(format!("-d {address}"))));
        // The node's own programs receive these too.
        rules.push(deny("-m addrtype --dst-type MULTICAST".to_owned()));
        let on_the_link = match self.family {
            IpFamily::V4 => "-m addrtype --dst-type BROADCAST",
            IpFamily::V6 => "-d fe80::/10",
        };
        rules.push(deny(on_the_link.to_owned()));
        rules
    }

    /// The matches for all addresses of all nodes.
    fn nodes(&self) -> Vec<String> {
        let is_published_by_docker = "-m conntrack --ctstate DNAT";
        let mut nodes = [TO_THIS_NODE, is_published_by_docker].map(str::to_owned).to_vec();
        let others = self.inputs.sandboxes.node_addresses.iter().filter(|address| self.family.has(**address));
        nodes.extend(others.map(|address| format!("-d {address}")));
        if self.family == IpFamily::V4 {
            nodes.extend(self.inputs.network.own_tunnel().map(|own| format!("-d {}", own.range)));
        }
        nodes
    }

    fn deny_all_but_routes(&self) -> Vec<String> {
        let ports = self.inputs.sandboxes.route_ports.iter();
        let mut rules = Vec::from_iter(
            ports.map(|port| self.go_to(ChainName::Allow, &format!("-p tcp -m conntrack --ctorigdstport {port}"))),
        );
        rules.push(self.go_to(ChainName::Deny, ""));
        rules
    }

    fn metadata(&self) -> impl Iterator<Item = String> {
        let ranges = match self.family {
            IpFamily::V4 => METADATA_V4,
            IpFamily::V6 => METADATA_V6,
        };
        ranges.iter().map(|range| format!("-d {range}"))
    }

    /// The matches for a port at an address; `None`: at any address of this node.
    pub(super) fn socket(&self, address: Option<IpAddr>, port: u16) -> Vec<String> {
        let host = match address {
            Some(address) if !self.family.has(address) => return Vec::new(),
            Some(address) => called_address(address),
            None => TO_THIS_NODE.to_owned(),
        };
        called_ports(Ports::only(port)).map(|port| format!("{port} {host}")).to_vec()
    }
}
