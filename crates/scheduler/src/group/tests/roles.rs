//! Groups with a primary: who gets the connections, the order of stops, switchovers, and rebuilds.

use crate::instance::{self, Hooked, Wanted};
use crate::network::Addresses;
use crate::registry::Catalog;
use crate::world::{World, id, lines, name};
use regrow_model::desired::NodeGoal;
use regrow_model::event::EventKind;
use regrow_model::spec::LinkVariable;
use serde_json::{Value, json};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// `db-0` is the primary. The instances are on n1, n2 and n3.
fn database() -> World {
    let mut world = World::new();
    world.nodes(3);
    world.service("db", json!({"checks": [{"tcp": true, "fall": 1}], "primary": {"http": "/primary", "fall": 1}}));
    change(&mut world, json!({}));
    promote(&mut world, &["db-0"]);
    assert_eq!(world.places("db"), "n1 n2 n3");
    world
}

fn change(world: &mut World, changes: Value) {
    let parameters = json!({"to": "${SUCCESSOR} ${SUCCESSOR_ADDRESS}"});
    let hooks = json!({"switchover": {"job": "switch", "parameters": parameters, "within": "30s"}});
    let mut spec = json!({"data": ["tables"], "rebuild_lost_after": "1m", "hooks": hooks});
    spec.as_object_mut().expect("a map").extend(changes.as_object().expect("a map").clone());
    world.group("db", spec);
    world.pass(SECOND);
}

fn promote(world: &mut World, primaries: &[&str]) {
    world.primaries = primaries.iter().copied().map(id).collect();
    world.pass(SECOND);
}

/// The instances that a proxy connects to.
fn targets(world: &World) -> String {
    let catalog = Catalog::of(&world.view);
    let chosen = catalog.service("db").1.iter().filter(|endpoint| catalog.targets(&name("db")).has(endpoint));
    Vec::from_iter(chosen.map(|endpoint| endpoint.id.as_str())).join(" ")
}

fn incarnations(world: &World) -> Vec<u64> {
    world.view.assignments_of(&name("db")).map(|(_, assignment)| assignment.incarnation).collect()
}

fn switchover(world: &World) -> Option<Wanted> {
    world.view.nodes.keys().flat_map(|node| instance::wanted(&world.view, node)).next()
}

fn end_switchover(world: &mut World, succeeded: bool) {
    let run = switchover(world).expect("a switchover");
    let node = &world.view.assignments[&run.instance].node;
    let result = Hooked { moment: run.moment, succeeded, why: "its run has ended" };
    world.commit(instance::hooked(&world.view, node, &run.instance, run.incarnation, result, world.now));
    world.pass(SECOND);
}

#[test]
fn connections_go_to_the_only_primary_and_replicas_stay_healthy() {
    let mut world = database();
    for (primaries, expected) in [(&["db-1"][..], "db-1"), (&[], ""), (&["db-0", "db-2"], ""), (&["db-2"], "db-2")] {
        promote(&mut world, primaries);
        world.pass(MINUTE);
        assert_eq!(targets(&world), expected);
        assert_eq!(incarnations(&world), [1, 1, 1]);
    }
    world.sick.insert(id("db-2"));
    world.pass(SECOND);
    assert_eq!(targets(&world), "");
}

#[test]
fn without_the_check_all_instances_get_connections_again() {
    let mut world = database();
    world.service("db", json!({"checks": [{"tcp": true, "fall": 1}]}));
    world.pass(SECOND);
    assert_eq!(targets(&world), "db-0 db-1 db-2");
    assert!(world.view.endpoints[&name("db")].values().all(|endpoint| endpoint.role.is_none()));
}

#[test]
fn the_primary_of_a_failed_node_is_the_target_only_until_another_takes_over() {
    let mut world = database();
    promote(&mut world, &["db-1"]);
    world.cut_off("n2");
    world.pass(SECOND);
    assert_eq!(targets(&world), "db-1");
    promote(&mut world, &["db-2"]);
    assert_eq!(targets(&world), "db-2");
    promote(&mut world, &[]);
    assert_eq!(targets(&world), "");
}

#[test]
fn an_update_ends_with_a_switchover_to_an_updated_replica() {
    for max_unavailable in [1, 3] {
        let mut world = database();
        change(&mut world, json!({"command": ["v2"], "update": {"max_unavailable": max_unavailable}}));
        assert_eq!(incarnations(&world), [1, 2, 2]);
        assert_eq!(switchover(&world).expect("a switchover").parameters["to"], "db-1 127.0.0.2");
        assert_eq!(targets(&world), "db-0");

        // The job goes on after the change of the roles.
        promote(&mut world, &["db-1"]);
        assert_eq!(incarnations(&world), [1, 2, 2]);
        end_switchover(&mut world, true);
        assert_eq!(incarnations(&world), [2, 2, 2]);
    }
}

#[test]
fn a_primary_stops_after_a_failed_job_and_waits_for_the_effect_of_a_successful_one() {
    for (succeeded, expected) in [(false, "n2 n3"), (true, "n1 n2 n3")] {
        let mut world = database();
        world.node_goal("n1", Some(NodeGoal::Drain));
        world.pass(SECOND);
        end_switchover(&mut world, succeeded);
        assert_eq!(world.told(EventKind::Failing).is_empty(), succeeded);
        assert_eq!(world.places("db"), expected);
        world.pass(MINUTE);
        assert_eq!(world.places("db"), "n2 n3");
    }
}

#[test]
fn a_shrinking_group_promotes_a_replica_that_stays() {
    let mut world = database();
    promote(&mut world, &["db-2"]);
    change(&mut world, json!({"size": 1}));
    assert_eq!(switchover(&world).expect("a switchover").parameters["to"], "db-0 127.0.0.1");
    promote(&mut world, &["db-0"]);
    end_switchover(&mut world, true);

    // A single instance has no successor.
    change(&mut world, json!({"size": 1, "command": ["v2"]}));
    assert_eq!(incarnations(&world), [2]);
}

#[test]
fn a_failing_replica_has_the_time_for_a_recovery() {
    let mut world = database();
    world.sick.insert(id("db-1"));
    world.pass(10 * MINUTE);
    assert_eq!(incarnations(&world), [1, 1, 1]);
}

#[test]
fn no_instance_stops_during_an_election_and_all_failing_ones_after_it() {
    let mut world = database();
    world.sick.extend(["db-0", "db-1", "db-2"].map(id));
    promote(&mut world, &[]);
    change(&mut world, json!({"command": ["v2"], "update": {"health_within": "5m"}}));
    assert!(lines(&world.pass(50 * SECOND)).contains("may be electing a primary"));
    assert_eq!(incarnations(&world), [1, 1, 1]);
    world.pass(15 * SECOND);
    assert_eq!(incarnations(&world), [2, 2, 2]);
}

#[test]
fn a_hung_primary_without_a_successor_is_restarted() {
    let mut world = database();
    world.sick.insert(id("db-0"));
    promote(&mut world, &[]);
    world.pass(70 * SECOND);
    assert_eq!(incarnations(&world), [2, 1, 1]);
}

#[test]
fn a_version_that_elects_no_primary_is_rolled_back() {
    let mut world = database();
    change(&mut world, json!({"command": ["v2"]}));
    promote(&mut world, &[]);
    world.pass(2 * MINUTE);
    assert!(world.told(EventKind::RolledBack)[0].contains("there is no primary"));
    assert_eq!(incarnations(&world), [3, 3, 3]);
}

#[test]
fn a_shrinking_group_keeps_its_primary_until_a_replica_can_take_over() {
    let mut world = database();
    world.sick.insert(id("db-0"));
    promote(&mut world, &["db-2"]);
    change(&mut world, json!({"size": 1}));
    assert_eq!(targets(&world), "db-2");
    // A replica that starts now must still reach it.
    let node = name("n1");
    let addresses = Addresses::on(&world.view, &node);
    let members = LinkVariable::Members(name("db"));
    assert_eq!(addresses.value(&members).expect("a list").split(',').count(), 1);
    assert!(addresses.links([members]).values().any(|link| link.instances().any(|member| member == id("db-2"))));

    world.sick.clear();
    world.pass(SECOND);
    assert!(switchover(&world).is_some());
}

#[test]
fn after_waits_for_a_primary() {
    for first in ["group/db", "service/db"] {
        let mut world = database();
        promote(&mut world, &[]);
        world.group("web", json!({"service": null, "size": 1, "after": [first]}));
        assert!(lines(&world.pass(SECOND)).contains("there is no primary"));
        promote(&mut world, &["db-1"]);
        assert!(world.serves(&id("web-0")));
    }
}

#[test]
fn a_lost_replica_is_rebuilt_after_its_time_on_a_node_of_its_own() {
    let mut world = database();
    world.lose("n3");
    assert!(lines(&world.pass(SECOND)).contains("its node n3 may return"));
    assert!(lines(&world.pass(MINUTE)).contains("no node is free of the data of group db"));
    world.node("n4", json!({}));
    world.pass(SECOND);
    assert_eq!(world.places("db"), "n1 n2 n4");
    assert!(world.told(EventKind::MoveAsked)[0].contains("is rebuilt on n4 from the primary db-0"));
}

#[test]
fn nothing_is_rebuilt_without_one_primary_or_against_an_operator() {
    let obstacles: [fn(&mut World); 5] = [
        |world| promote(world, &["db-2"]),
        |world| promote(world, &[]),
        |world| promote(world, &["db-0", "db-1"]),
        |world| world.pause(None),
        |world| world.node_goal("n3", Some(NodeGoal::Drain)),
    ];
    for (number, obstacle) in obstacles.into_iter().enumerate() {
        let mut world = database();
        world.node("n4", json!({}));
        obstacle(&mut world);
        world.lose("n3");
        world.pass(5 * MINUTE);
        assert_eq!(world.view.data[&id("db-2")].node, name("n3"), "obstacle {number}");
    }
}
