//! The calls to an app. Only the nodes reach it, at whatever port it listens.

use super::verdict::ANY_MARK;
use super::writer::{ChainName, RuleWriter, TUNNEL, called_ports, sent_by};
use crate::decide::chains::Chain;
use regrow_model::Name;
use regrow_model::link;
use regrow_model::sandbox::{BRIDGE_PREFIX, user_id};
use regrow_model::spec::{Firewall, Ports};
use regrow_scheduler::network::InstancePort;
use std::collections::BTreeSet;

impl RuleWriter<'_> {
    pub(super) fn incoming(&self) -> Vec<Chain> {
        vec![
            ChainName::Reply.chain(self.replies()),
            ChainName::Listener.chain(self.drop_foreign_listeners()),
            ChainName::Caller.chain(self.allow_only_nodes()),
        ]
    }

    /// Docker publishes the port of a container at the node's address, unless that is in the private network.
    pub(super) fn calls_to_containers(&self) -> Vec<String> {
        let mut rules = Vec::new();
        for own in self.ports.iter().filter(|port| port.is_exposed && !port.is_published) {
            let traffic = own.app.and_then(|app| self.apps.get(app));
            if traffic.is_some_and(|it| !it.container_groups.is_empty() && !is_public(&it.firewall, own.port)) {
                let sockets = self.socket(own.address, own.port);
                rules.extend(sockets.iter().map(|socket| self.go_to(ChainName::Caller, socket)));
            }
        }
        rules
    }

    /// Before version 28, Docker forwards the packets of a neighbour who has a route to the container.
    pub(super) fn deny_routed_strangers(&self) -> String {
        self.go_to(ChainName::Deny, &format!("-o {BRIDGE_PREFIX}+ -m conntrack ! --ctstate DNAT"))
    }

    /// The kernel knows the owner only of a packet that is sent, so the response decides.
    fn replies(&self) -> Vec<String> {
        let mut rules = Vec::new();
        for app in self.apps.keys() {
            let is_own_call = format!("-m connmark --mark {} {}", user_id(app, None), sent_by(app));
            rules.push(self.go_to(ChainName::Allow, &is_own_call));
        }
        rules.push(self.call(ChainName::Listener, "-p tcp"));
        // The call of another sandbox has its verdict already.
        rules.push(format!("-m connmark --mark {ANY_MARK} -j RETURN"));
        rules.extend(["lo", TUNNEL].map(|interface| format!("-o {interface} -j RETURN")));
        // The rules for names admit only containers that have the name.
        rules.extend(self.calls_by_name().map(|call| format!("{call} -j RETURN")));
        for (app, traffic) in &self.apps {
            let rule = |chain, ports: String| self.go_to(chain, &format!("{ports} {}", sent_by(app)));
            let for_all = traffic.firewall.public_ports.iter().copied().flat_map(called_ports);
            rules.extend(for_all.map(|ports| rule(ChainName::Allow, ports)));
            let for_nodes = self.exposed_ports(app, &traffic.firewall).into_iter().flat_map(called_ports);
            rules.extend(for_nodes.map(|ports| rule(ChainName::Caller, ports)));
        }
        rules.extend(self.refuse());
        rules
    }

    fn allow_only_nodes(&self) -> Vec<String> {
        let sandboxes = self.inputs.sandboxes;
        if !sandboxes.knows_all_nodes {
            return vec![self.go_to(ChainName::Allow, "")];
        }
        let nodes = sandboxes.node_addresses.iter().filter(|address| self.family.has(**address));
        let allow = |address| self.go_to(ChainName::Allow, &format!("-m conntrack --ctorigsrc {address}"));
        nodes.map(allow).chain(self.refuse()).collect()
    }

    /// A datagram gets no mark. The mark would last, and the packet can be that of a tunnel or a node that is newer than the rules.
    fn refuse(&self) -> [String; 2] {
        [self.go_to(ChainName::Deny, "-p tcp"), "-j DROP".to_owned()]
    }

    /// An app that has taken the port of another instance, or of the proxy, gets none of its connections.
    fn drop_foreign_listeners(&self) -> Vec<String> {
        let mut owners = Vec::new();
        let mut reserved = Vec::new();
        for InstancePort { app, address, port, .. } in &self.ports {
            let socket = match address {
                Some(address) if !self.family.has(*address) => continue,
                Some(address) => format!("-s {address} -p tcp --sport {port}"),
                None => format!("-p tcp --sport {port}"),
            };
            owners.extend(app.map(|app| format!("{socket} {} -j RETURN", sent_by(app))));
            reserved.push(format!("{socket} -j DROP"));
        }
        reserved.push(format!("-p tcp --sport {} -j DROP", link::PORT));
        [owners, reserved].concat()
    }

    /// The ports that other nodes call outside the private network.
    fn exposed_ports(&self, app: &Name, firewall: &Firewall) -> BTreeSet<Ports> {
        let mut ports = BTreeSet::new();
        for own in self.ports.iter().filter(|port| port.app == Some(app) && port.is_exposed) {
            ports.insert(Ports::only(own.port));
            ports.extend(&firewall.node_ports);
        }
        ports
    }
}

fn is_public(firewall: &Firewall, port: u16) -> bool {
    firewall.public_ports.iter().any(|ports| (ports.first..=ports.last).contains(&port))
}
