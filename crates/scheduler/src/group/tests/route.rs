//! Shows that a draining instance runs until every proxy has released it, and no longer than its route allows.

use crate::world::{World, id, name};
use Report::{Awaited, Busy, Idle};
use regrow_model::desired;
use regrow_model::key::Record;
use regrow_model::observed::Node;
use regrow_model::proxy::{DrainReport, ProxyState};
use serde_json::json;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Report {
    Idle,
    Busy,
    Awaited,
}

#[derive(PartialEq)]
enum Fault {
    StaleReports,
    WrongVerdict,
}

/// The seconds until `web-0` is stopped, with a route to `service` and these reports of two nodes.
fn drain_seconds(service: &str, reports: [Option<Report>; 2], fault: Option<Fault>) -> usize {
    let (mut world, instance) = (World::web(json!({"size": 1})), id("web-0"));
    world.nodes(2);
    let spec = serde_json::from_value(json!({"domain": ["a.test"], "service": service, "timeout": "30s"}));
    let route = desired::Route { spec: spec.expect("a route"), cause: world.cause() };
    world.put(Record::DesiredRoute(name("web"), route.into()));
    world.settle();
    let revision = |world: &World| world.view.endpoints[&name("web")][&instance].revision;
    let before = revision(&world);
    world.group("web", json!({"size": 0, "drain": "1s"}));
    world.settle();
    let endpoint = if fault == Some(Fault::StaleReports) { before } else { revision(&world) };
    for (node, report) in ["n1", "n2"].into_iter().zip(reports) {
        let drains = report
            .map(|it| {
                (
                    instance.clone(),
                    DrainReport { has_callers: false, endpoint, is_busy: it == Busy, is_awaited: it == Awaited },
                )
            })
            .into_iter()
            .collect();
        world.put(Record::Proxy(name(node), ProxyState { drains, ..ProxyState::default() }));
    }
    if fault == Some(Fault::WrongVerdict) {
        let lease = Node::clone(&world.view.nodes[&name("n2")]);
        world.cut_off("n2");
        world.put(Record::Node(name("n2"), Box::new(lease)));
    }
    let stopped = (1..100).find(|_| {
        world.pass(Duration::from_secs(1));
        !world.processes.contains_key(&instance)
    });
    stopped.expect("it stops")
}

#[test]
fn an_instance_drains_until_the_proxies_release_it() {
    for (service, reports, seconds) in [
        ("web", [Some(Idle), Some(Idle)], 1),
        ("web", [Some(Idle), Some(Busy)], 30),
        ("web", [Some(Idle), None], 30),
        ("web", [Some(Busy), Some(Awaited)], 5),
        ("web", [Some(Idle), Some(Awaited)], 1),
        ("other", [None, None], 1),
        ("other", [None, Some(Busy)], 60),
    ] {
        assert_eq!(drain_seconds(service, reports, None), seconds, "{service} {reports:?}");
    }
}

#[test]
fn a_report_on_an_earlier_drain_does_not_count() {
    assert_eq!(drain_seconds("web", [Some(Idle); 2], Some(Fault::StaleReports)), 30);
}

#[test]
fn a_proxy_counts_while_its_node_has_a_lease() {
    assert_eq!(drain_seconds("web", [Some(Idle), Some(Busy)], Some(Fault::WrongVerdict)), 30);
}
