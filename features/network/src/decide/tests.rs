//! Shows what a node sets up for its records. The tests with real kernels are in `tests/network`.

use super::chains::{Chain, Rules, SavedRules, removal};
use super::firewall::{self, closed_tables, moved};
use super::wireguard::{Config, collides};
use regrow_model::link::{ContainerAddress, LinkPorts, ServiceLink, instance_address, routed_address};
use regrow_model::{InstanceId, Name, Revision, View};
use regrow_scheduler::network::{NetworkSnapshot, NodeRouting};
use serde_json::json;
use std::net::Ipv4Addr;

const DB: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 7);
const GATEWAY: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 1);
const CAUSE: &str = "6hcp73dv8x405";

fn name(text: &str) -> Name {
    text.parse().expect("a name")
}

fn db(slot: u32) -> InstanceId {
    InstanceId { group: name("db"), slot }
}

/// On n1, a container of `web` calls `db`, which has its first instance on n1 and its second on n2.
fn node(is_private: bool, incarnation: u64) -> (NetworkSnapshot, NodeRouting) {
    let mut view = View::default();
    let mut put = |key: String, value: serde_json::Value| {
        view.apply(&format!("/regrow/{key}"), Some(value.to_string().as_bytes()), Revision(1)).expect("a record");
    };
    for (slot, node) in [(0, 1), (1, 2)] {
        let endpoint = json!({
            "node": format!("n{node}"), "instance": db(slot), "incarnation": 1, "address": format!("192.0.2.{node}"),
            "port": 20000, "state": "passing", "checks": {}, "since": 1, "cause": CAUSE
        });
        put(format!("observed/endpoint/db/db-{slot}"), endpoint);
        let tunnel = json!({
            "address": format!("10.213.0.{node}"), "range": "10.213.0.0/16", "key": format!("{node}{}=", "A".repeat(42)),
            "endpoint": format!("192.0.2.{node}:7947"), "is_active": true, "since": 1, "cause": CAUSE
        });
        is_private.then(|| put(format!("desired/tunnel/n{node}"), tunnel));
    }
    put("desired/service/db".to_owned(), json!({"spec": {}, "cause": CAUSE}));
    put("desired/group/web".to_owned(), json!({"spec": {}, "root": "/", "cause": CAUSE}));
    let link = ServiceLink {
        ports: Some(LinkPorts::Inside { published: None }),
        members: [(name("db"), 2)].into(),
        ..ServiceLink::to(&name("db"))
    };
    let snapshot = NetworkSnapshot::of(&view, &name("n1"), [(Some(name("web")), [(DB, link)].into())].into());
    let container = |group, instance, host| ContainerAddress {
        group: name(group),
        instance,
        addresses: [Ipv4Addr::new(172, 18, 0, host)].into(),
    };
    let routing = NodeRouting::of(
        &snapshot,
        &[container("web", None, 2), container("db", Some((db(0), incarnation)), 3)],
        GATEWAY,
    );
    (snapshot, routing)
}

#[test]
fn containers_on_other_nodes_are_reached_only_through_the_private_network() {
    let reached = |is_private, incarnation| {
        Vec::from_iter(node(is_private, incarnation).1.containers[&name("db")].values().copied())
    };
    let local = Ipv4Addr::new(172, 18, 0, 3);
    assert_eq!(reached(false, 1), [local]);
    assert_eq!(reached(true, 1), [local, routed_address(&db(1))]);
    assert_eq!(reached(true, 2), [routed_address(&db(1))], "the endpoint is about an earlier container");
    assert_eq!(node(false, 1).1.instances[&instance_address(DB, &db(1))].host, None);

    let (snapshot, routing) = node(true, 1);
    let sections = Config::of(&snapshot, &routing).expect("a tunnel").sections;
    assert!(sections.contains(&format!("AllowedIPs = 10.213.0.2/32, {}/32\n", routed_address(&db(1)))), "{sections}");
}

#[test]
fn a_container_may_call_only_its_own_links() {
    let (_, routing) = node(false, 1);
    assert_eq!(Vec::from_iter(routing.callers.values().map(|allowed| allowed.len())), [3, 0]);
    assert_eq!(Vec::from_iter(routing.local), [GATEWAY]);
}

#[test]
fn rules_are_loaded_again_when_one_is_missing() {
    let (snapshot, routing) = node(true, 1);
    let rules = firewall::rules(&snapshot, &routing, "regrow0").expect("rules");
    let saved = rules.script("0", &SavedRules::parse("")).replace("-I ", "-A ");
    assert!(rules.seem_loaded("0", &SavedRules::parse(&saved)));
    assert!(!rules.script("0", &SavedRules::parse(&saved)).contains("-I "), "no jump is added twice");
    for line in saved.lines().filter(|line| line.starts_with("-A ")) {
        assert!(!rules.seem_loaded("0", &SavedRules::parse(&saved.replacen(line, "", 1))), "{line}");
    }
    assert!(
        !rules.seem_loaded("0", &SavedRules::parse(&format!("{saved}*filter\n:DOCKER-USER - [0:0]"))),
        "Docker has started"
    );
    assert_eq!(removal("0", &SavedRules::parse(&saved)).matches("\n-D ").count(), 8);
}

#[test]
fn earlier_rules_of_the_same_number_are_replaced() {
    let rules = |rule: &str| Rules::stamped(vec![Chain::new("mangle", "PORTS", &[], vec![rule.to_owned()])]);
    let saved = rules("a").script("0", &SavedRules::parse(""));
    assert!(rules("a").seem_loaded("0", &SavedRules::parse(&saved)));
    assert!(!rules("b").seem_loaded("0", &SavedRules::parse(&saved)));
}

#[test]
fn routes_that_collide() {
    let collides = |route: &str| collides(route.parse().expect("a route"), "10.213.0.0/16".parse().expect("a range"));
    assert_eq!(["10.0.0.0/8", "10.213.9.1/32", "10.212.0.0/16", "0.0.0.0/1"].map(collides), [true, true, false, false]);
}

#[test]
fn datagrams_follow_a_container_that_is_replaced() {
    let (before, after) = (node(true, 1).1, node(true, 2).1);
    assert_eq!(moved(&before, &after), [DB, instance_address(DB, &db(0))].into());
    assert!(moved(&before, &before).is_empty());
}

#[test]
fn firewalls_that_iptables_cannot_overrule() {
    let table = |(name, policy)| {
        format!(
            "table {name} {{\n\tchain in {{\n\t\ttype filter hook input priority filter; policy {policy};\n\t}}\n}}\n"
        )
    };
    let all = [("ip filter", "drop"), ("inet filter", "drop"), ("inet open", "accept"), ("inet firewalld", "accept")];
    assert_eq!(Vec::from_iter(closed_tables(&all.map(table).concat())), ["inet filter", "inet firewalld"]);
}

#[test]
fn a_chain_that_is_no_longer_wanted_is_removed() {
    let rules = Rules(vec![Chain::new("mangle", "KEPT", &[], Vec::new())]);
    let saved = "*mangle\n:REGROW-0-OLD - [0:0]\n:REGROW-1-OLD - [0:0]\n-A OUTPUT -j REGROW-0-OLD\n-A REGROW-0-KEPT -j REGROW-0-OLD";
    let expected =
        "*mangle\n:REGROW-0-KEPT - [0:0]\n:REGROW-0-OLD - [0:0]\n-D OUTPUT -j REGROW-0-OLD\n-X REGROW-0-OLD\nCOMMIT\n";
    assert_eq!(rules.script("0", &SavedRules::parse(saved)), expected);
}

#[test]
fn rules_are_inserted_unless_one_is_removed_or_moved() {
    let rules = |chains: &[(&str, &str)]| {
        let chain =
            |(name, rules): &(&str, &str)| Chain::new("mangle", name, &[], rules.chars().map(String::from).collect());
        Rules(chains.iter().map(chain).collect())
    };
    let loaded = rules(&[("OLD", "ac")]);
    let expected =
        "*mangle\n:REGROW-0-NEW - [0:0]\n-I REGROW-0-OLD 2 b\n-I REGROW-0-OLD 4 d\n-I REGROW-0-NEW 1 e\nCOMMIT\n";
    assert_eq!(rules(&[("OLD", "abcd"), ("NEW", "e")]).insertions("0", &loaded).as_deref(), Some(expected));
    for chain in [("OLD", "a"), ("OLD", "ca"), ("NEW", "ac")] {
        assert_eq!(rules(&[chain]).insertions("0", &loaded), None, "{chain:?}");
    }
}
