//! `ports`.

use crate::node::Node;
use regrow_model::spec::{ExtraPort, Ports};
use serde_json::{Value, json};
use std::net::IpAddr;

/// Most ports of one range: each becomes a line of the spec.
const RANGE_MAX: u16 = 256;

struct Mapping<'a> {
    node: &'a Node,
    address: Option<IpAddr>,
    /// `None`: any free port.
    host: Option<Ports>,
    inside: u16,
    udp: bool,
}

impl Mapping<'_> {
    fn fixed(&self) -> Option<u16> {
        self.host?.fixed()
    }
}

pub(crate) fn translate(service: &Node, group: &mut Value) {
    let Some(ports) = service.get("ports") else { return };
    if service.text("network_mode") == Some("host") {
        ports.skip();
        return ports.differs("Published ports have no effect on the host's network, so they are left out.");
    }
    let mut all = Vec::new();
    for node in ports.items() {
        match mappings(node) {
            Some(mappings) => all.extend(mappings),
            None => {
                node.lose(&format!("Write `HOST:INSIDE` for TCP or UDP, with at most {RANGE_MAX} ports in a range."))
            }
        }
    }
    // A fixed port goes first, because `extra_ports` needs one.
    let tcp = (0..all.len()).filter(|at| !all[*at].udp).min_by_key(|at| all[*at].fixed().is_none());
    let Some(main) = tcp.or_else(|| all.iter().position(|mapping| mapping.fixed().is_some())) else {
        let advice = "A UDP port needs a fixed port of the node. Write `HOST:INSIDE/udp`.";
        return all.iter().for_each(|mapping| mapping.node.lose(advice));
    };
    let main = all.remove(main);
    if !main.udp {
        group["port"] = json!(main.inside);
        group["host_port"] = json!(main.host);
    }
    group["host_address"] = json!(main.address);
    let extra_ports = main.udp.then_some(&main).into_iter().chain(&all).filter_map(|other| extra(&main, other));
    group["extra_ports"] = json!(Vec::from_iter(extra_ports));
    if main.address.is_none() {
        ports.differs(
            "This is less open than with Compose: only the nodes reach this port, at the node's address, which is 127.0.0.1 \
             on a single machine and the private one in a private network. For all hosts, add `host_address: 0.0.0.0`.",
        );
    }
    if !main.udp && all.iter().any(|other| other.inside != main.inside) && group["environment"].get("PORT").is_none() {
        ports.differs(
            "Regrow sets `PORT` to the group's `port`. If the program needs another, set it in `environment`.",
        );
    }
    if main.fixed().is_some() && group["size"].as_u64() > Some(1) {
        group["placement"]["spread"] = json!("node");
        ports.differs("A fixed `host_port` allows one instance on each node. For more, make it a range.");
    }
}

fn extra(main: &Mapping<'_>, other: &Mapping<'_>) -> Option<ExtraPort> {
    // Another address could expose a port that was meant to be private.
    let specific = |mapping: &Mapping<'_>| mapping.address.filter(|address| !address.is_unspecified());
    let is_repeated = (other.host, other.udp) == (main.host, main.udp) && other.address != main.address;
    if specific(other) != specific(main) || is_repeated {
        other
            .node
            .lose("All ports of a group share one `host_address`. If it suits this port, add it to `extra_ports`.");
        return None;
    }
    let host = main.fixed().and(other.fixed());
    if host.is_none() {
        other.node.lose("A group with several ports needs a fixed port of the node for each. Write `HOST:INSIDE`.");
    }
    Some(ExtraPort { host: host?, inside: other.inside, udp: other.udp })
}

/// `[[ADDRESS:]HOST:]INSIDE[/PROTOCOL]`, or the long form.
fn mappings(node: &Node) -> Option<Vec<Mapping<'_>>> {
    let [inside, host, address, protocol] = match node.as_text() {
        Some(text) => {
            let (ports, protocol) = text.split_once('/').unwrap_or((text, ""));
            let mut parts = ports.rsplitn(3, ':');
            [parts.next(), parts.next(), parts.next(), Some(protocol)]
        }
        None => ["target", "published", "host_ip", "protocol"].map(|key| node.text(key)),
    }
    .map(Option::unwrap_or_default);
    // These have no effect outside Swarm.
    ["mode", "name", "app_protocol"].into_iter().filter_map(|key| node.get(key)).for_each(Node::skip);
    let udp = match protocol.to_ascii_lowercase().as_str() {
        "" | "tcp" => false,
        "udp" => true,
        _ => return None,
    };
    let range = |text: &str| serde_json::from_value::<Ports>(text.into()).ok();
    let address = if address.is_empty() { None } else { Some(address.trim_matches(['[', ']']).parse().ok()?) };
    let host = if matches!(host, "" | "0") { None } else { Some(range(host)?) };
    let inside = range(inside)?;
    let more = inside.last - inside.first;
    if more >= RANGE_MAX || (more > 0 && host.is_some_and(|host| host.last - host.first != more)) {
        return None;
    }
    let mapping = |offset| {
        let host = host.map(|host| Ports { first: host.first + offset, last: host.last - more + offset });
        Mapping { node, address, host, inside: inside.first + offset, udp }
    };
    Some((0..=more).map(mapping).collect())
}
