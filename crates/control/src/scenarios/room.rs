//! Shows that `needs` decide where an instance fits, and that `limits` only steer.

use crate::doctor;
use crate::status::{Effect, drained};
use regrow_model::key::Record;
use regrow_model::{Resources, observed};
use regrow_scheduler::world::{World, id, lines, name};
use serde_json::json;

/// Nodes with so much memory, and two processors each.
fn nodes_of(memory_mib: &[u64]) -> World {
    let mut world = World::web(json!({"size": 0}));
    for (number, memory_mib) in (1..).zip(memory_mib) {
        add(&mut world, &format!("n{number}"), *memory_mib);
    }
    world
}

fn add(world: &mut World, node: &str, memory_mib: u64) {
    world.node(node, json!({}));
    let capacity = Some(Resources { memory_mib, millicpus: 2_000 });
    let record = observed::Node { capacity, ..observed::Node::clone(&world.view.nodes[&name(node)]) };
    world.put(Record::Node(name(node), Box::new(record)));
}

fn count_on(world: &World, node: &str) -> usize {
    world.places("web").matches(node).count()
}

#[test]
fn an_instance_that_does_not_fit_waits_for_a_node_with_room() {
    let mut world = nodes_of(&[512, 2_048]);
    world.group("web", json!({"size": 6, "needs": {"memory_mib": 500}}));
    let plan = lines(&world.settle());
    assert_eq!((count_on(&world, "n1"), count_on(&world, "n2")), (1, 4));
    assert!(plan.contains("500 MiB"), "{plan}");
    add(&mut world, "n3", 512);
    world.settle();
    assert_eq!(count_on(&world, "n3"), 1);
}

#[test]
fn processors_are_reserved_across_groups() {
    let mut world = nodes_of(&[4_096]);
    world.group("other", json!({"size": 1, "service": null, "needs": {"cpu": 1.5}}));
    world.settle();
    world.group("web", json!({"size": 3, "needs": {"cpu": 0.25}}));
    world.settle();
    assert_eq!(count_on(&world, "n1"), 2);
}

#[test]
fn a_crashed_instance_keeps_its_room() {
    let mut world = nodes_of(&[512]);
    world.group("web", json!({"size": 1, "needs": {"memory_mib": 500}}));
    world.settle();
    world.group("another", json!({"size": 1, "service": null, "needs": {"memory_mib": 500}}));
    world.kill(&id("web-0"));
    world.settle();
    assert_eq!(world.processes.keys().collect::<Vec<_>>(), [&id("web-0")]);
}

#[test]
fn raised_needs_move_instances_only_where_there_is_room() {
    let mut world = nodes_of(&[512]);
    world.group("web", json!({"size": 2, "needs": {"memory_mib": 100}}));
    world.settle();
    world.group("web", json!({"size": 2, "needs": {"memory_mib": 1_000}, "command": ["new"]}));
    world.settle();
    assert_eq!(world.serving().iter().filter(|line| line.contains("new")).count(), 2, "none is left without a place");
    add(&mut world, "n2", 1_024);
    world.group("web", json!({"size": 2, "needs": {"memory_mib": 1_000}, "command": ["newer"]}));
    world.settle();
    assert_eq!((count_on(&world, "n1"), count_on(&world, "n2")), (1, 1));
}

#[test]
fn a_drain_promises_only_the_moves_that_fit() {
    let mut world = nodes_of(&[1_024]);
    world.group("web", json!({"size": 2, "needs": {"memory_mib": 500}}));
    world.settle();
    add(&mut world, "n2", 512);
    let effects: Vec<Effect> = drained(&world.view, &name("n1")).into_iter().map(|it| it.effect).collect();
    assert_eq!(effects, [Effect::Moves, Effect::Waits]);
}

#[test]
fn limits_steer_and_never_keep_an_instance_waiting() {
    let mut world = nodes_of(&[256, 2_048]);
    world.group("web", json!({"size": 4, "limits": {"memory_mib": 500}}));
    world.settle();
    assert_eq!(count_on(&world, "n2"), 4);
    assert!(doctor::node::judge(&world.view, &name("n2")).is_empty());
    world.group("web", json!({"size": 5, "limits": {"memory_mib": 500}}));
    world.settle();
    assert_eq!(count_on(&world, "n1"), 1);
    let findings = format!("{:?}", doctor::node::judge(&world.view, &name("n1")));
    assert!(findings.contains("overbooked"), "{findings}");
}
