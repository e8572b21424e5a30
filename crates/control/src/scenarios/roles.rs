//! Shows what a primary and a lost node mean for backups and for the status.

use regrow_backup_planner as data_backup;
use regrow_scheduler::world::{World, id, name};
use serde_json::{Value, json};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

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

#[test]
fn a_backup_or_a_move_promotes_a_replica_that_it_does_not_stop() {
    for (stopped, successor) in [(&["db-0", "db-1"][..], Some(id("db-2"))), (&["db-0", "db-1", "db-2"], None)] {
        let mut world = database();
        let cause = world.cause();
        let request = data_backup::Request::Stop(id("db-0"), stopped.iter().copied().map(id).collect());
        world.commit(request.work_out(&world.view, &cause, world.now).expect("all are healthy"));
        assert_eq!(world.view.assignments[&id("db-0")].successor, successor);
    }
}

/// Three nodes with one `proxy` each, of which n3 is cut off until it counts as lost. Returns the slot of n3.
fn proxy_of_a_lost_node() -> World {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("proxy", json!({"service": null, "port": 8080, "placement": {"per_node": 1}}));
    world.settle();
    world.cut_off("n3");
    world.settle();
    assert_eq!(world.view.groups[&name("proxy")].spec.size, 2);
    world
}

#[test]
fn the_status_leaves_out_the_slot_of_a_lost_node() {
    let world = proxy_of_a_lost_node();
    let groups = crate::status::status(&world.view, &[], world.now).groups;
    assert_eq!((groups[0].instances.len(), groups[0].healthy, groups[0].size), (2, 2, 2));
}
