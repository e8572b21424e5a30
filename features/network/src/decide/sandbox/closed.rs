//! The calls to instances without a sandbox. Only the nodes and their containers reach those that are not `public`.

use super::writer::{ChainName, RuleWriter, TUNNEL, called_ports};
use crate::decide::chains::Chain;
use crate::decide::family::IpFamily;
use regrow_model::spec::Ports;
use regrow_scheduler::network::InstancePort;
use std::collections::BTreeSet;

/// Docker names the bridge of a network after so many digits of its id.
const NETWORK_ID_DIGITS: usize = 12;

impl RuleWriter<'_> {
    pub(super) fn closed(&self) -> Chain {
        let own_interfaces = self.facts.container_bridges.iter().map(String::as_str).chain([TUNNEL]);
        let mut rules = Vec::from_iter(own_interfaces.map(|interface| format!("-i {interface} -j RETURN")));
        let ports = self.ports.iter().filter(|own| own.is_closed && !self.facts.taken_ports.contains(&own.port));
        rules.extend(ports.flat_map(|own| self.calls_to(own)).map(|call| self.go_to(ChainName::Caller, &call)));
        // Before version 28, Docker forwards the packets of a neighbour who has a route to the container.
        for address in self.containers(|container| self.inputs.sandboxes.is_closed(container)) {
            rules.push(self.go_to(ChainName::Deny, &format!("-d {address} -m conntrack ! --ctstate DNAT")));
        }
        ChainName::Closed.chain(rules)
    }

    /// Many programs listen on all addresses, whatever they are told. The proxy can have the same port at another address.
    fn calls_to(&self, own: &InstancePort<'_>) -> Vec<String> {
        if own.is_bridged || self.inputs.sandboxes.route_ports.contains(&own.port) {
            return self.socket(own.address, own.port);
        }
        let kinds = match self.family {
            IpFamily::V4 => "LOCAL,BROADCAST,MULTICAST",
            IpFamily::V6 => "LOCAL,MULTICAST",
        };
        called_ports(Ports::only(own.port)).map(|port| format!("{port} -m addrtype --dst-type {kinds}")).to_vec()
    }
}

/// The bridges of Docker and Podman, from the text of `/proc/net/dev`.
pub(crate) fn container_bridges(interfaces: &str) -> BTreeSet<String> {
    let is_id = |id: &str| id.len() == NETWORK_ID_DIGITS && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    let is_number = |number: &str| number.parse::<u32>().is_ok();
    let is_bridge = |name: &&str| {
        name.strip_prefix("br-").is_some_and(is_id)
            || ["docker", "podman", "cni-podman"].iter().filter_map(|prefix| name.strip_prefix(prefix)).any(is_number)
    };
    let names = interfaces.lines().filter_map(|line| Some(line.split_once(':')?.0.trim()));
    names.filter(is_bridge).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_bridge_to_other_machines_does_not_count() {
        let interfaces = "face |bytes\n  eth0: 1 2\n br-ex: 1 2\nbr-0123456789ab: 1 2\ndocker0: 1 2";
        assert_eq!(Vec::from_iter(super::container_bridges(interfaces)), ["br-0123456789ab", "docker0"]);
    }
}
