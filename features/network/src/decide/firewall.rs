//! The rules of iptables for the addresses of services and instances, and for the private network.
//!
//! Source: iptables-extensions(8), and Docker's "Packet filtering and firewalls".

use super::chains::{Chain, DOCKER_HOOK, Rules};
use regrow_model::Workload;
use regrow_model::link::{NAMED, PORT, ROUTED};
use regrow_model::spec::Ports;
use regrow_scheduler::network::{NetworkSnapshot, NodeRouting};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// [`NAMED`] and [`ROUTED`] together.
pub(super) const ALL: &str = "240.0.0.0/5";
/// Nothing listens there.
const CLOSED_PORT: u16 = 1;

/// `None`: the node needs none.
pub(crate) fn rules(snapshot: &NetworkSnapshot, routing: &NodeRouting, interface: &str) -> Option<Rules> {
    let from_peers = snapshot.own_tunnel().map(|own| format!("-i {interface} -d {} -j ACCEPT", own.address));
    if !routing.translates() && from_peers.is_none() {
        return None;
    }
    let is_translated = format!("-m conntrack --ctstate DNAT --ctorigdst {ALL}");
    let accept = format!("{is_translated} -j ACCEPT");
    // The proxy takes only callers with such an address. Without these rules it is closed, not open to all.
    let callers = routing.gateway.map(|gateway| format!("! -i lo -d {gateway} -j SNAT --to-source {gateway}"));
    // A caller that is not known yet repeats its first packet.
    let unknown_callers = format!("-d {NAMED} ! -i lo -m conntrack ! --ctstate RELATED,ESTABLISHED -j DROP");
    Some(Rules::stamped(vec![
        Chain {
            last_in_hooks: Some(unknown_callers),
            ..Chain::new("mangle", "GUARD", &["PREROUTING"], guard(snapshot, routing, interface))
        },
        Chain::new("mangle", "EXIT", &["POSTROUTING"], exit(snapshot)),
        Chain::new("nat", "TARGET", &["PREROUTING", "OUTPUT"], targets(routing, interface)),
        Chain::new("nat", "CALLER", &["INPUT"], Vec::from_iter(callers)),
        Chain::new("nat", "SOURCE", &["POSTROUTING"], vec![format!("! -o lo {is_translated} -j MASQUERADE")]),
        Chain::new("filter", "INPUT", &["INPUT"], from_peers.into_iter().chain([accept.clone()]).collect()),
        Chain::new("filter", "FORWARD", &["FORWARD", DOCKER_HOOK], vec![accept]),
    ]))
}

/// The rules that admit new connections. Linux takes a packet for any of its addresses at any interface, so listening at the private
/// address alone keeps nobody out.
fn guard(snapshot: &NetworkSnapshot, routing: &NodeRouting, interface: &str) -> Vec<String> {
    let mut rules =
        vec!["-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN".to_owned(), "-i lo -j RETURN".to_owned()];
    for (container, allowed) in &routing.callers {
        rules.extend(allowed.iter().map(|address| format!("-s {container} -d {address} -m rpfilter -j ACCEPT")));
    }
    let Some(own) = snapshot.own_tunnel() else { return rules };
    rules.extend([format!("-i {interface} -j RETURN"), format!("-d {ROUTED} -j DROP")]);
    rules.extend(routing.callers.keys().map(|container| format!("-s {container} -m rpfilter -j RETURN")));
    rules.push(format!("-d {} -j DROP", own.range));
    // Many programs listen on all addresses, whatever they are told.
    let private = snapshot.assignments.iter().filter(|(_, it)| it.workload.connectivity().private_address.is_some());
    let private =
        private.filter(|(id, it)| !has_public_ports(&it.workload) && !snapshot.public_groups.contains(&id.group));
    let Ports { first, last } = Ports::default();
    let drawn = private.filter(|(_, it)| !it.workload.is_bridged() && (first..=last).contains(&it.port));
    let ports: BTreeSet<u16> = drawn.map(|(_, it)| it.port).collect();
    rules.extend(ports.iter().map(|port| format!("-p tcp --dport {port} -m addrtype --dst-type LOCAL -j DROP")));
    rules
}

/// The rules of its sandbox then decide alone.
fn has_public_ports(workload: &Workload) -> bool {
    workload.sandbox().is_some_and(|sandbox| !sandbox.app.firewall.public_ports.is_empty())
}

/// Without its target or its interface, a packet would take the default route, in plain text.
fn exit(snapshot: &NetworkSnapshot) -> Vec<String> {
    let inside = ["-o lo -j RETURN", "-o regrow+ -j RETURN"].map(str::to_owned);
    let ranges = [ALL.to_owned()].into_iter().chain(snapshot.own_tunnel().map(|own| own.range.to_string()));
    inside.into_iter().chain(ranges.map(|range| format!("-d {range} -j DROP"))).collect()
}

/// The addresses whose UDP no longer goes where it went.
pub(crate) fn moved(before: &NodeRouting, after: &NodeRouting) -> BTreeSet<Ipv4Addr> {
    let targets = |routing: &NodeRouting| {
        let instances = routing.instances.iter().filter_map(|(address, it)| Some((*address, it.host?)));
        BTreeSet::from_iter(instances.chain(routing.udp.clone()).chain(routing.hosted.clone()))
    };
    targets(before).difference(&targets(after)).map(|(address, _)| *address).collect()
}

/// Reads the output of `nft list chains`. firewalld accepts by policy, and rejects in its last rule.
pub(crate) fn closed_tables(chains: &str) -> BTreeSet<String> {
    let is_closed =
        |line: &str| line.contains("policy drop") && ["hook input", "hook forward"].iter().any(|it| line.contains(it));
    let tables = chains.split("table ").filter_map(|table| table.split_once(" {"));
    let own = tables.filter(|(name, _)| *name != "ip filter" && !name.starts_with("ip6 "));
    let closed = own.filter(|(name, chains)| name.ends_with(" firewalld") || chains.lines().any(is_closed));
    closed.map(|(name, _)| name.to_owned()).collect()
}

fn targets(routing: &NodeRouting, interface: &str) -> Vec<String> {
    let mut rules = vec![format!("! -d {ALL} -j RETURN")];
    let mut translate = |matches: String, to: String| rules.push(format!("{matches} -j DNAT --to-destination {to}"));
    for (address, gateway) in routing.links.keys().filter_map(|address| Some((address, routing.gateway?))) {
        translate(format!("-d {address} -p tcp"), format!("{gateway}:{PORT}"));
    }
    routing.udp.iter().for_each(|(address, to)| translate(format!("-d {address} -p udp"), to.to_string()));
    for (address, target) in &routing.instances {
        target
            .ports
            .iter()
            .for_each(|(port, to)| translate(format!("-d {address} -p tcp --dport {port}"), to.to_string()));
        match target.host {
            Some(host) => translate(format!("-d {address}"), host.to_string()),
            None => translate(
                format!("-d {address} -p tcp"),
                format!("{}:{CLOSED_PORT}", routing.gateway.unwrap_or(*address)),
            ),
        }
    }
    routing.hosted.iter().for_each(|(address, to)| translate(format!("-i {interface} -d {address}"), to.to_string()));
    rules
}
