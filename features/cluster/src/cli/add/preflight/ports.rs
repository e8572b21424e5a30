//! Tests the ports between the nodes, and those for visitors.

use super::{CheckedNetwork, Host, Stage};
use crate::cli::machines::named;
use crate::client::probe::{self, UdpTarget};
use crate::client::remote::RemoteMachine;
use crate::decide::plan::Entry;
use crate::decide::ports::{self, ClosedPorts, Port, Protocol, VISITOR_PORTS};
use futures_util::future::{join_all, try_join_all};
use regrow_client::exit::Failure;
use regrow_model::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// On a node without a login, an answer here shows that the machine is up.
const SSH: Port = Port::tcp(22);

/// One port of one host, to be tested from another.
struct Way<'a> {
    from: &'a Host<'a>,
    sender: &'a RemoteMachine,
    to: &'a Host<'a>,
    port: Port,
}

impl Way<'_> {
    fn target(&self) -> SocketAddr {
        SocketAddr::new(self.to.peer.address, self.port.last)
    }
}

impl CheckedNetwork<'_> {
    /// A line for each problem.
    pub(super) async fn closed_between_nodes(&self, stage: Stage) -> Result<Vec<String>, Failure> {
        let mut ways = self.ways();
        ways.retain(|way| self.stage_of(Some(way.from), way.to) == stage);
        let (tcp, udp): (Vec<_>, Vec<_>) = ways.iter().partition(|way| way.port.protocol == Protocol::Tcp);
        let (closed_tcp, closed_udp) = tokio::try_join!(closed_tcp(&tcp), closed_udp(&udp))?;

        let mut lines = Vec::new();
        for host in &self.hosts {
            let count = |ways: &[&Way<'_>]| ways.iter().filter(|way| way.to.peer.node == host.peer.node).count();
            // A node that has just failed must not keep its replacement out.
            let is_down = host.remote.is_none() && count(&closed_tcp) == count(&tcp);
            let mut closed = ClosedPorts::default();
            for way in closed_tcp.iter().chain(&closed_udp).filter(|way| !is_down && way.port != SSH) {
                if way.to.peer.node == host.peer.node {
                    closed.add(way.port, &way.from.peer.node);
                }
            }
            let sentences = closed.sentences();
            lines.extend(
                sentences.iter().map(|sentence| format!("{} ({}) {sentence}", host.peer.node, host.peer.address)),
            );
            lines.extend(self.hint(host).filter(|_| !sentences.is_empty()));
        }
        if !self.preflight.opens_firewalls {
            let senders = closed_tcp.iter().chain(&closed_udp).filter(|way| way.port != SSH).map(|way| way.from);
            let strict = BTreeSet::from_iter(senders.filter(|host| host.denies_outgoing()).map(|host| &host.peer.node));
            let hint = |node| format!("ufw denies outgoing traffic on {node}: `--firewall open` adds the rules");
            lines.extend(strict.into_iter().map(hint));
        }
        Ok(lines)
    }

    /// The ports of new machines at which visitors would not reach the proxy.
    pub(super) async fn problems_for_visitors(&self, stage: Stage) -> Vec<String> {
        let problem = async |host: &Host<'_>, port: u16| {
            let node = &host.peer.node;
            let remote = host.remote?;
            // On a node that moves, its own proxy has the port.
            if host.entry == Some(Entry::New) && remote.machine.taken_ports.contains(&port) {
                let fix = format!("Stop the program that `ss -lptn sport = {port}` names.");
                return Some(format!("port {port} of {node} is taken, so it cannot serve a domain. {fix}"));
            }
            if probe::is_open_from_here(SocketAddr::new(remote.dialed?, port)).await {
                return None;
            }
            let fix = self.hint(host).unwrap_or_else(|| "Open it, also in your provider's firewall".to_owned());
            Some(format!("port {port} of {node} cannot be reached from here, so visitors may get nothing. {fix}."))
        };
        let hosts = self.hosts.iter().filter(|host| host.peer.is_new && self.stage_of(None, host) == stage);
        let problems = hosts.flat_map(|host| VISITOR_PORTS.map(|port| problem(host, port)));
        join_all(problems).await.into_iter().flatten().collect()
    }

    fn ways(&self) -> Vec<Way<'_>> {
        let peers = Vec::from_iter(self.hosts.iter().map(|host| host.peer.clone()));
        let mut ways = Vec::new();
        for (place, host) in self.hosts.iter().enumerate() {
            let Some(sender) = host.remote else { continue };
            for to in ports::targets(&peers, place).into_iter().map(|target| &self.hosts[target]) {
                let needed = self.preflight.network.ports_between(&host.peer, &to.peer);
                let ports = needed.into_iter().chain(to.remote.is_none().then_some(SSH));
                ways.extend(ports.map(|port| Way { from: host, sender, to, port }));
            }
        }
        ways
    }

    /// The likely reason why ports of a host are closed.
    fn hint(&self, host: &Host<'_>) -> Option<String> {
        let node = &host.peer.node;
        let Some(remote) = host.remote else {
            return Some(format!(
                "to open ufw or firewalld on {node}, name it in this command too, with `--firewall open`"
            ));
        };
        if let Some(firewall) = remote.machine.firewall.filter(|_| !self.preflight.opens_firewalls) {
            return Some(format!("{} is on there: `--firewall open` adds the rules", firewall.as_str()));
        }
        let needs_tunnel = remote.machine.nat_address.is_some() && self.preflight.network.private_port.is_none();
        needs_tunnel
            .then(|| format!("{node} is behind NAT, and its public address works only with the private network"))
    }
}

async fn closed_tcp<'a>(ways: &[&'a Way<'a>]) -> Result<Vec<&'a Way<'a>>, Failure> {
    let mut by_sender: BTreeMap<&Name, Vec<&Way<'_>>> = BTreeMap::new();
    for way in ways {
        by_sender.entry(&way.from.peer.node).or_default().push(way);
    }
    let closed_from = async |(from, mut ways): (&Name, Vec<&'a Way<'a>>)| {
        let targets = Vec::from_iter(ways.iter().map(|way| way.target()));
        let closed = probe::closed_tcp(ways[0].sender, &targets).await.map_err(|failure| named(from, failure))?;
        ways.retain(|way| closed.contains(&way.target()));
        Ok::<_, Failure>(ways)
    };
    Ok(try_join_all(by_sender.into_iter().map(closed_from)).await?.concat())
}

/// A receiver counts all ports and senders together. So the ports take turns, and each sender of a closed port is named.
async fn closed_udp<'a>(ways: &[&'a Way<'a>]) -> Result<Vec<&'a Way<'a>>, Failure> {
    let mut closed = Vec::new();
    for port in BTreeSet::from_iter(ways.iter().map(|way| way.port)) {
        let of_port = ways.iter().filter(|way| way.port == port);
        let mut targets = BTreeMap::new();
        for way in of_port.clone() {
            // The kernel does not count datagrams that a program receives.
            let Some(receiver) = way.to.remote.filter(|remote| !remote.machine.udp_ports.contains(&port.last)) else {
                continue;
            };
            let target = UdpTarget { receiver, at: way.target(), senders: Vec::new() };
            targets.entry(way.target()).or_insert(target).senders.push(way.sender);
        }
        let silent = probe::closed_udp(&Vec::from_iter(targets.into_values())).await?;
        closed.extend(of_port.filter(|way| silent.contains(&way.to.peer.address)));
    }
    Ok(closed)
}
