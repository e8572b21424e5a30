//! Shows which names an instance gets, and how a cluster enters and leaves the private network.

use super::{Addresses, check_spec};
use crate::world::{Fate, World, id, name};
use regrow_model::key::Record;
use regrow_model::link::{self, Connectivity, LinkPorts};
use regrow_model::proxy::{DrainReport, ProxyState};
use regrow_model::spec::{LinkVariable, Spec};
use regrow_model::tunnel::TunnelState;
use regrow_model::{Workload, desired, observed};
use regrow_plan::Resolved;
use regrow_spec::SourceFile;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

fn container(world: &mut World, group: &str, keys: Value) {
    let mut spec = json!({"provider": "docker", "image": group, "size": 1, "command": ["v1"], "networks": ["shop"]});
    spec.as_object_mut().expect("a map").extend(keys.as_object().expect("a map").clone());
    world.service(group, json!({}));
    world.group(group, spec);
}

fn connectivity(world: &World, instance: &str) -> Connectivity {
    world.view.assignments[&id(instance)].workload.connectivity().clone()
}

fn hosts(world: &World, instance: &str) -> String {
    Vec::from_iter(connectivity(world, instance).hosts.into_keys()).join(" ")
}

fn set_private(world: &mut World, private: bool) {
    let spec: Spec =
        serde_json::from_value(json!({"cluster": "shop", "network": {"private": private}})).expect("a spec");
    let cluster = desired::Cluster::of(&spec, "/srv", world.cause(), world.now);
    world.put(Record::Cluster(Box::new(cluster)));
}

/// `key`: any digit.
fn report(world: &mut World, node: &str, key: char, reached: &[&str]) {
    let (key, reached) =
        (format!("{key}{}=", "A".repeat(42)).parse().ok(), reached.iter().map(|it| name(it)).collect());
    world.put(Record::Tunnel(name(node), TunnelState { key, reached, ..TunnelState::default() }));
}

/// Two nodes with three web servers, which listen in the private network.
fn private_world() -> World {
    let mut world = World::web(json!({}));
    world.nodes(2);
    world.settle();
    set_private(&mut world, true);
    report(&mut world, "n1", '1', &["n2"]);
    report(&mut world, "n2", '2', &["n1"]);
    world
}

fn addresses(world: &World) -> String {
    Vec::from_iter(BTreeSet::from_iter(world.view.healthy(&name("web")).map(|(_, it)| it.address.as_str()))).join(" ")
}

fn refusal(world: &World, spec: &str) -> String {
    let file = SourceFile { name: "regrow.yaml".to_owned(), text: format!("cluster: shop\n{spec}") };
    let resolved = Resolved::new(regrow_spec::load(&[file]).expect("a valid spec"), "/srv");
    check_spec(&world.view, &resolved).err().map(|it| it.to_string()).unwrap_or_default()
}

#[test]
fn addresses_are_the_same_for_ever_and_on_every_node() {
    let mut world = World::web(json!({"size": 2}));
    world.nodes(2);
    world.group(
        "app",
        json!({"service": null, "size": 2, "command": ["v1", "${service.web}", "${members.web}", "${instance.web-1}"]}),
    );
    world.settle();
    let command = |instance| world.view.assignments[&id(instance)].workload.command().join(" ");
    assert_eq!(world.places("app"), "n1 n2");
    assert_eq!(command("app-0"), command("app-1"));
    assert_eq!(command("app-0"), "v1 240.90.240.247:7948 241.233.184.225,243.184.168.224 243.184.168.224");
    assert_eq!(link::routed_address(&id("web-0")).to_string(), "247.131.222.118");

    let node = observed::Node { unprivileged: true, ..observed::Node::clone(&world.view.nodes[&name("n2")]) };
    world.put(Record::Node(name("n2"), Box::new(node)));
    let value = Addresses::on(&world.view, &name("n2")).value(&LinkVariable::Service(name("web")));
    assert!(value.is_some_and(|it| it.starts_with("127.")));
}

#[test]
fn a_container_knows_the_services_of_its_networks() {
    let mut world = World::new();
    container(&mut world, "web", json!({"extra_hosts": {"mail": "192.0.2.7"}}));
    container(&mut world, "db", json!({"aliases": ["sql", "both", "mail", "no name"], "port": 5432}));
    container(&mut world, "cache", json!({"service": null, "aliases": ["both"]}));
    container(&mut world, "other", json!({"networks": ["other"]}));
    world.settle();
    assert_eq!(hosts(&world, "web-0"), "both-0 db db-0 mail-0 sql sql-0");
    assert_eq!(hosts(&world, "other-0"), "");
    let link = connectivity(&world, "web-0").links.into_values().next().expect("a link");
    assert_eq!((link.ports, link.is_required), (Some(LinkPorts::Inside { published: Some(5432) }), false));

    // It learns a new name without a restart, and keeps one that is gone.
    container(&mut world, "db", json!({"port": 5432}));
    container(&mut world, "queue", json!({"size": 2}));
    world.settle();
    assert_eq!(hosts(&world, "web-0"), "both-0 db db-0 mail-0 queue queue-0 queue-1 sql sql-0");

    // Without its service, a name is Docker's again.
    world.group("db", json!({"provider": "docker", "image": "db", "size": 1, "networks": ["shop"], "service": null}));
    world.view.apply("/regrow/desired/service/db", None, world.view.revision).expect("a key");
    world.settle();
    assert_eq!(hosts(&world, "web-0"), "queue queue-0 queue-1");
    assert_eq!(world.view.assignments[&id("web-0")].incarnation, 1);
}

#[test]
fn members_of_a_cluster_reach_each_other_before_they_are_healthy() {
    let mut world = World::new();
    for member in ["zoo1", "zoo2"] {
        container(&mut world, member, json!({"image": "zookeeper", "volumes": [format!("{member}:/data")]}));
    }
    container(&mut world, "kafka", json!({}));
    world.settle();
    let is_instance =
        |caller| connectivity(&world, caller).hosts["zoo2"] == connectivity(&world, caller).hosts["zoo2-0"];
    assert!(is_instance("zoo1-0") && !is_instance("kafka-0"));
}

#[test]
fn a_name_that_leads_nowhere_is_refused() {
    let world = World::new();
    let db = "db: {command: [db], size: 2, check: {tcp: true}}";
    for (variable, other, expected) in [
        ("service.db", db, ""),
        ("service.bd", db, "group/app has `${service.bd}`, but there would be no service `bd`; there are db"),
        ("service.db", "db: {command: [db]}", "give group/db a `check`"),
        ("service.db", "db: {provider: docker, image: db, check: {exec: [x]}}", "have no `port`"),
        ("instance.db-1", db, ""),
        ("instance.db-2", db, "has only 2 instances"),
        ("members.bd", db, "there is no group `bd`"),
        ("members.db", "db: {command: [db], size: 65, check: {tcp: true}}", "only 64 instances"),
    ] {
        let why = refusal(&world, &format!("groups:\n  app: {{command: [app, '${{{variable}}}']}}\n  {other}"));
        assert!(why.contains(expected) && why.is_empty() == expected.is_empty(), "{variable}: {why}");
    }
}

#[test]
fn an_instance_drains_until_its_callers_have_left() {
    for (size, has_callers, seconds) in [(1, Some(false), 0), (1, Some(true), 10), (1, None, 10), (0, Some(true), 3)] {
        let (mut world, instance) = (World::web(json!({"size": size + 1})), id(&format!("web-{size}")));
        let mut state = ProxyState { links: [name("web")].into(), ..ProxyState::default() };
        world.put(Record::Proxy(name("n1"), state.clone()));
        world.settle();
        world.group("web", json!({"size": size}));
        world.settle();
        let endpoint = world.view.endpoints[&name("web")][&instance].revision;
        let report =
            |has_callers| (instance.clone(), DrainReport { endpoint, is_busy: false, is_awaited: false, has_callers });
        state.drains.extend(has_callers.map(report));
        world.put(Record::Proxy(name("n1"), state));
        let stopped = (0..20).find(|second| {
            world.pass(Duration::from_secs((*second).min(1)));
            !world.processes.contains_key(&instance)
        });
        assert_eq!(stopped, Some(seconds), "{size} {has_callers:?}");
    }
}

#[test]
fn instances_move_in_and_out_with_all_of_them_serving() {
    let mut world = private_world();
    let follow = |world: &mut World| {
        while world.round(|_| Fate::Done).1 | world.live() {
            assert!(world.serving().len() >= 3, "{:?}", world.serving());
            let is_cut_off =
                |it: &Workload| it.connectivity().private_address.is_some() && world.view.tunnels.is_empty();
            assert!(!world.view.assignments.values().any(|it| is_cut_off(&it.workload)));
        }
    };
    follow(&mut world);
    assert_eq!(addresses(&world), "10.213.0.1 10.213.0.2");
    assert!(refusal(&world, "network: {private: true, range: 10.9.0.0/16}").contains("uses 10.213.0.0/16"));
    set_private(&mut world, false);
    follow(&mut world);
    assert_eq!((addresses(&world).as_str(), world.view.tunnels.len()), ("127.0.0.1 127.0.0.2", 0));
}

#[test]
fn nothing_moves_before_all_handshakes_and_repairs_go_on() {
    let mut world = private_world();
    report(&mut world, "n2", '2', &[]);
    world.settle();
    world.kill(&id("web-0"));
    world.pass(Duration::from_secs(60));
    assert_eq!((addresses(&world).as_str(), world.serving().len()), ("127.0.0.1 127.0.0.2", 3));
}

#[test]
fn a_node_that_cannot_join_gets_no_instance_and_keeps_no_other_out() {
    let mut world = private_world();
    world.settle();
    world.nodes(5);
    report(&mut world, "n3", '3', &[]);
    report(&mut world, "n4", '1', &["n1", "n2"]);
    report(&mut world, "n5", '5', &["n1", "n2"]);
    world.group("web", json!({"size": 9}));
    world.settle();
    let nodes = |tunnels: bool| {
        Vec::from_iter(world.view.tunnels.iter().filter(|it| it.1.is_active == tunnels).map(|it| it.0.as_str()))
    };
    assert_eq!((nodes(true), nodes(false)), (vec!["n1", "n2", "n5"], vec!["n3"]), "n4 has the key of n1");
    assert!(world.view.assignments.values().all(|it| it.workload.connectivity().private_address.is_some()));
}

#[test]
fn the_network_stays_while_containers_need_it() {
    let mut world = private_world();
    world.settle();
    container(&mut world, "app", json!({"placement": {"nodes": ["n1"]}}));
    container(&mut world, "db", json!({"placement": {"nodes": ["n2"]}}));
    world.settle();
    assert!(refusal(&world, "").starts_with("app-0 reaches db-0 only through the private network"));
}

#[test]
fn the_default_network_lasts_until_a_spec_turns_it_off() {
    let mut view = regrow_model::View::default();
    let is_private = |view: &_, keys| super::resolve(view, &serde_json::from_value(keys).expect("a section")).private;
    assert!(!is_private(&view, json!({})));

    let record = json!({"settings": super::proposed_default(&view), "cause": "6hcp73dv8x405"}).to_string();
    view.apply("/regrow/desired/network", Some(record.as_bytes()), regrow_model::Revision(1)).expect("a record");
    assert!(super::settings(&view).is_some());
    assert!(is_private(&view, json!({})));
    assert!(is_private(&view, json!({"mtu": 1280})));
    assert!(!is_private(&view, json!({"private": false})));
}
