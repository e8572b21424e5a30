//! The ports that nodes need on each other, and which of them to test before machines are added.

use regrow_model::Name;
use regrow_model::spec::{NodeNetwork, Ports};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

/// The ports of the proxy, unless a spec chooses others.
pub(crate) const VISITOR_PORTS: [u16; 2] = [80, 443];
/// Each machine tests at most so many others, so that the cost does not grow with the square of the cluster.
pub(crate) const TARGETS_MAX: usize = 8;

pub(crate) const HTTP_API: Port = Port::tcp(8500);
/// The etcd API, the two ports of the store's members, and gossip.
const OF_CONTROL_NODES: [Port; 5] =
    [Port::tcp(2379), Port::tcp(2389), Port::tcp(2390), Port::tcp(7946), Port::udp(7946)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

/// A port or a range of them. A range is tested at its last port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Port {
    pub(crate) protocol: Protocol,
    pub(crate) first: u16,
    pub(crate) last: u16,
}

/// The settings of a cluster that decide what its machines need.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterNetwork {
    /// The UDP port of the private network, if that is on.
    pub(crate) private_port: Option<u16>,
}

/// A node, or a machine that is to become one.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) node: Name,
    pub(crate) address: IpAddr,
    pub(crate) is_control: bool,
    /// The cluster has not used this address yet.
    pub(crate) is_new: bool,
}

/// For each port of one machine, the nodes that do not reach it.
#[derive(Debug, Default)]
pub(crate) struct ClosedPorts(BTreeMap<Port, BTreeSet<Name>>);

impl Port {
    pub(crate) const fn tcp(number: u16) -> Port {
        Port { protocol: Protocol::Tcp, first: number, last: number }
    }

    const fn udp(number: u16) -> Port {
        Port { protocol: Protocol::Udp, first: number, last: number }
    }
}

impl ClusterNetwork {
    /// The ports that two nodes need on each other.
    pub(crate) fn ports_between(self, one: &Peer, other: &Peer) -> Vec<Port> {
        let mut ports = vec![self.private_port.map_or_else(instance_ports, Port::udp)];
        if one.is_control || other.is_control {
            ports.push(HTTP_API);
        }
        if one.is_control && other.is_control {
            ports.extend(OF_CONTROL_NODES);
        }
        ports
    }

    /// The ports that a firewall opens for the other nodes. They also fit another role, and a private network that comes later.
    pub(crate) fn node_ports(self) -> BTreeSet<Port> {
        let tunnel = Port::udp(self.private_port.unwrap_or(NodeNetwork::default().port));
        let instances = self.private_port.is_none().then(instance_ports);
        OF_CONTROL_NODES.into_iter().chain([HTTP_API, tunnel]).chain(instances).collect()
    }
}

fn instance_ports() -> Port {
    let Ports { first, last } = Ports::default();
    Port { protocol: Protocol::Tcp, first, last }
}

/// The peers that the one at `place` tests, by their places: control nodes first, and then its next neighbours.
///
/// Two nodes of the cluster are not tested against each other. A fault between them must not keep a third one from being added.
pub(crate) fn targets(peers: &[Peer], place: usize) -> Vec<usize> {
    let others = (1..peers.len()).map(|distance| (place + distance) % peers.len());
    let mut targets = Vec::from_iter(others.filter(|other| peers[place].is_new || peers[*other].is_new));
    targets.sort_by_key(|other| !peers[*other].is_control);
    targets.truncate(TARGETS_MAX);
    targets
}

impl ClosedPorts {
    pub(crate) fn add(&mut self, port: Port, sender: &Name) {
        self.0.entry(port).or_default().insert(sender.clone());
    }

    /// One sentence for each set of senders.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut by_senders: BTreeMap<&BTreeSet<Name>, Vec<String>> = BTreeMap::new();
        for (port, senders) in &self.0 {
            by_senders.entry(senders).or_default().push(port.to_string());
        }
        let sentence = |(senders, ports): (&BTreeSet<Name>, Vec<String>)| {
            let senders = Vec::from_iter(senders.iter().map(Name::as_str)).join(", ");
            format!("cannot be reached from {senders} at {}", ports.join(", "))
        };
        by_senders.into_iter().map(sentence).collect()
    }
}

/// As firewalld writes it: `8500/tcp` or `20000-29999/tcp`.
impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.first)?;
        if self.last != self.first {
            write!(f, "-{}", self.last)?;
        }
        f.write_str(match self.protocol {
            Protocol::Tcp => "/tcp",
            Protocol::Udp => "/udp",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8, is_control: bool, is_new: bool) -> Peer {
        let node = format!("n{number}").parse().expect("a name");
        Peer { node, address: [10, 0, 0, number].into(), is_control, is_new }
    }

    fn listed(ports: impl IntoIterator<Item = Port>) -> String {
        Vec::from_iter(ports.into_iter().map(|port| port.to_string())).join(" ")
    }

    #[test]
    fn workers_need_fewer_ports() {
        let private = ClusterNetwork { private_port: Some(51820) };
        let (control, worker) = (peer(1, true, true), peer(2, false, true));
        assert_eq!(listed(private.ports_between(&worker, &worker)), "51820/udp");
        assert_eq!(listed(private.ports_between(&worker, &control)), "51820/udp 8500/tcp");
        assert_eq!(listed(ClusterNetwork::default().ports_between(&worker, &worker)), "20000-29999/tcp");
        assert_eq!(BTreeSet::from_iter(private.ports_between(&control, &control)), private.node_ports());
    }

    #[test]
    fn each_new_machine_is_tested_in_both_directions_and_the_cost_is_bounded() {
        let peers = Vec::from_iter((0..100).map(|number| peer(number, number < 3, number >= 50)));
        assert_eq!(targets(&peers, 98), [0, 1, 2, 99, 3, 4, 5, 6]);
        assert_eq!(targets(&peers, 0), Vec::from_iter(50..58));
        let tested = BTreeSet::from_iter((0..100).flat_map(|place| targets(&peers, place)));
        assert!((50..100).all(|new| tested.contains(&new)));
    }

    #[test]
    fn ports_with_the_same_senders_share_a_sentence() {
        let mut closed = ClosedPorts::default();
        for (port, sender) in [(Port::tcp(8500), 1), (Port::udp(7947), 1), (Port::udp(7947), 2), (Port::tcp(2379), 1)] {
            closed.add(port, &peer(sender, true, true).node);
        }
        let expected = ["cannot be reached from n1 at 2379/tcp, 8500/tcp", "cannot be reached from n1, n2 at 7947/udp"];
        assert_eq!(closed.sentences(), expected);
    }
}
