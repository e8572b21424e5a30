//! The calls to an app. Only this node and its peers in the private network reach it, at whatever port it listens.

use super::verdict::ANY_MARK;
use super::writer::{ChainName, RuleWriter, called_ports, sent_by};
use crate::decide::chains::Chain;
use regrow_control::features::network::InstancePort;
use regrow_model::Name;
use regrow_model::link;
use regrow_model::sandbox::{BRIDGE_PREFIX, user_id};
use regrow_model::spec::{Firewall, Ports};
use std::collections::BTreeSet;

/// The interfaces of the private network.
const TUNNEL: &str = "regrow+";

impl RuleWriter<'_> {
    pub(super) fn incoming(&self) -> Vec<Chain> {
        vec![ChainName::Reply.chain(self.replies()), ChainName::Listener.chain(self.drop_foreign_listeners())]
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
            let ports = self.public_ports(app, &traffic.firewall).into_iter().flat_map(called_ports);
            rules.extend(ports.map(|ports| self.go_to(ChainName::Allow, &format!("{ports} {}", sent_by(app)))));
        }
        rules.push(self.go_to(ChainName::Deny, "-p tcp"));
        // A mark would last, and this can be the packet of a tunnel that is newer than the rules.
        rules.push("-j DROP".to_owned());
        rules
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

    /// Without the private network, the ports that other nodes call are open to all.
    fn public_ports(&self, app: &Name, firewall: &Firewall) -> BTreeSet<Ports> {
        let mut ports = firewall.public_ports.clone();
        for own in self.ports.iter().filter(|port| port.app == Some(app) && port.is_public) {
            ports.insert(Ports::only(own.port));
            ports.extend(&firewall.node_ports);
        }
        ports
    }
}
