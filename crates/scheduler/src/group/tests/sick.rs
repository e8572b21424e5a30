//! Shows that a node with a full disk gets no instances, and holds up no other node.

use crate::condition;
use crate::world::{World, id, lines, name};
use regrow_model::condition::Subject;
use regrow_model::event::EventKind;
use serde_json::json;
use std::time::Duration;

fn set_disk(world: &mut World, node: &str, problem: Option<&str>) {
    let cause = world.cause();
    let recorded = condition::examined(&world.view, &name(node), Subject::Disk, problem, &cause);
    world.commit(recorded);
}

fn two_nodes(group: serde_json::Value) -> World {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(2);
    world.group("web", group);
    world.settle();
    assert_eq!(world.places("web"), "n1 n2");
    world
}

#[test]
fn instances_leave_a_full_disk_and_may_return() {
    let mut world = two_nodes(json!({"size": 2}));
    set_disk(&mut world, "n2", Some("its disk is full"));
    world.kill(&id("web-1"));
    world.pass(Duration::from_secs(60));
    assert_eq!(world.places("web"), "n1 n1");
    assert_eq!(world.told(EventKind::NodeSick).len(), 1);
    set_disk(&mut world, "n2", None);
    assert!(world.view.conditions.is_empty());
    world.group("web", json!({"size": 3}));
    world.settle();
    assert!(world.places("web").contains("n2"));
}

#[test]
fn an_update_passes_over_an_instance_whose_data_is_on_a_full_disk() {
    let mut world = two_nodes(json!({"size": 2, "data": ["data/${SLOT}"]}));
    set_disk(&mut world, "n2", Some("its disk is full"));
    world.group("web", json!({"size": 2, "data": ["data/${SLOT}"], "command": ["new"]}));
    let plan = lines(&world.pass(Duration::from_secs(60)));
    let serving = world.serving();
    assert!(serving[0].contains("new") && !serving[1].contains("new"), "{serving:?}");
    assert!(plan.contains("the disk of its node n2 is full"), "{plan}");
}
