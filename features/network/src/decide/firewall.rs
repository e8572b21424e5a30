//! The rules of iptables. They are in chains of this agent's own, which are replaced in one step.
//!
//! Source: iptables-extensions(8), and Docker's "Packet filtering and firewalls".

use regrow_control::features::network::{NetworkSnapshot, NodeRouting};
use regrow_model::link::{NAMED, PORT, ROUTED};
use regrow_model::spec::Ports;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::net::Ipv4Addr;

/// [`NAMED`] and [`ROUTED`] together.
const ALL: &str = "240.0.0.0/5";
/// Nothing listens there.
const CLOSED_PORT: u16 = 1;

/// The chains by table and name, with the chains that jump to each. Docker's own is there only while Docker is.
const CHAINS: [(&str, &str, &[&str]); 7] = [
    ("mangle", "GUARD", &["PREROUTING"]),
    ("mangle", "EXIT", &["POSTROUTING"]),
    ("nat", "TARGET", &["PREROUTING", "OUTPUT"]),
    ("nat", "CALLER", &["INPUT"]),
    ("nat", "SOURCE", &["POSTROUTING"]),
    ("filter", "INPUT", &["INPUT"]),
    ("filter", "FORWARD", &["FORWARD", DOCKER]),
];
const DOCKER: &str = "DOCKER-USER";

/// The rules of each of [`CHAINS`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rules([Vec<String>; 7]);

/// The output of `iptables-save`, as pairs of a table and a line.
pub(crate) struct Saved<'a>(Vec<(&'a str, &'a str)>);

impl Rules {
    /// `None`: the node needs none.
    pub(crate) fn of(snapshot: &NetworkSnapshot, routing: &NodeRouting, interface: &str) -> Option<Rules> {
        let is_translated = format!("-m conntrack --ctstate DNAT --ctorigdst {ALL}");
        let accept = format!("{is_translated} -j ACCEPT");
        let from_peers = snapshot.own_tunnel().map(|own| format!("-i {interface} -d {} -j ACCEPT", own.address));
        // The proxy takes only callers with such an address. Without these rules it is closed, not open to all.
        let callers = routing.gateway.map(|gateway| format!("! -i lo -d {gateway} -j SNAT --to-source {gateway}"));
        (routing.translates() || from_peers.is_some()).then(|| {
            Rules([
                guard(snapshot, routing, interface),
                exit(snapshot),
                targets(routing, interface),
                Vec::from_iter(callers),
                vec![format!("! -o lo {is_translated} -j MASQUERADE")],
                from_peers.into_iter().chain([accept.clone()]).collect(),
                vec![accept],
            ])
        })
    }

    /// Whether the kernel has as many rules, and all jumps. A reload of the firewall removes them.
    pub(crate) fn seem_loaded(&self, id: &str, saved: &Saved<'_>) -> bool {
        let is_whole = |((table, name, _), rules): (&(&str, &str, _), &Vec<String>)| {
            saved.count(table, &format!("-A {} ", chain(id, name))) == rules.len()
        };
        CHAINS.iter().zip(&self.0).all(is_whole) && CHAINS.iter().all(|it| missing_jumps(id, it, saved).is_empty())
    }

    /// The input of `iptables-restore --noflush`.
    pub(crate) fn script(&self, id: &str, saved: &Saved<'_>) -> String {
        by_table(|at| {
            let name = chain(id, CHAINS[at].1);
            let rules = self.0[at].iter().map(|rule| format!("-A {name} {rule}"));
            [format!(":{name} - [0:0]")].into_iter().chain(rules).chain(missing_jumps(id, &CHAINS[at], saved)).collect()
        })
    }
}

/// The input of `iptables-restore --noflush` that removes an agent's chains.
pub(crate) fn removal(id: &str, saved: &Saved<'_>) -> String {
    by_table(|at| {
        let (table, name, hooks) = (CHAINS[at].0, chain(id, CHAINS[at].1), CHAINS[at].2);
        let hooks = hooks.iter().filter(|hook| saved.count(table, &format!("-A {hook} -j {name}")) > 0);
        let jumps = hooks.map(|hook| format!("-D {hook} -j {name}"));
        [format!(":{name} - [0:0]")].into_iter().chain(jumps).chain([format!("-X {name}")]).collect()
    })
}

impl<'a> Saved<'a> {
    pub(crate) fn parse(text: &'a str) -> Saved<'a> {
        let mut table = "";
        let line = |line: &'a str| {
            table = line.strip_prefix('*').unwrap_or(table);
            (table, line)
        };
        Saved(text.lines().map(line).collect())
    }

    fn count(&self, table: &str, start: &str) -> usize {
        self.0.iter().filter(|line| line.0 == table && line.1.starts_with(start)).count()
    }
}

fn chain(id: &str, name: &str) -> String {
    format!("REGROW-{id}-{name}")
}

/// Each table is one transaction.
fn by_table(lines: impl Fn(usize) -> Vec<String>) -> String {
    let mut script = String::new();
    for table in ["filter", "nat", "mangle"] {
        let own = (0..CHAINS.len()).filter(|at| CHAINS[*at].0 == table).flat_map(&lines);
        let _ = writeln!(script, "*{table}\n{}\nCOMMIT", Vec::from_iter(own).join("\n"));
    }
    script
}

fn missing_jumps(id: &str, &(table, name, hooks): &(&str, &str, &[&str]), saved: &Saved<'_>) -> Vec<String> {
    let exists = |hook: &&&str| **hook != DOCKER || saved.count(table, &format!(":{DOCKER} ")) > 0;
    let jumps = hooks.iter().filter(exists).map(|hook| ("-I", format!("{hook} -j {}", chain(id, name))));
    // It stands behind the chains of all agents on the machine. A caller that is not known yet repeats its first packet.
    let others = format!("PREROUTING -d {NAMED} ! -i lo -m conntrack ! --ctstate RELATED,ESTABLISHED -j DROP");
    let all = jumps.chain((name == "GUARD").then_some(("-A", others)));
    all.filter(|(_, rule)| saved.count(table, &format!("-A {rule}")) == 0)
        .map(|(how, rule)| format!("{how} {rule}"))
        .collect()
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
    let Ports { first, last } = Ports::default();
    let drawn = private.filter(|(_, it)| !it.workload.is_bridged() && (first..=last).contains(&it.port));
    let ports: BTreeSet<u16> = drawn.map(|(_, it)| it.port).collect();
    rules.extend(ports.iter().map(|port| format!("-p tcp --dport {port} -m addrtype --dst-type LOCAL -j DROP")));
    rules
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
