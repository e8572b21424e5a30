//! Shows that a group with `once` runs one time for each version, and holds back the groups after it until it has succeeded.

use crate::world::{World, id};
use serde_json::json;
use std::time::Duration;

fn apply(world: &mut World, version: &str) {
    world.group("migrate", json!({"once": true, "size": 0, "service": null, "command": [version]}));
    world.group("web", json!({"size": 1, "after": ["group/migrate"], "command": [version]}));
}

/// The instances and their versions, two minutes later.
fn later(world: &mut World) -> String {
    world.pass(Duration::from_secs(120));
    let all = world.view.assignments.iter().map(|(id, it)| format!("{id} {}", it.workload.command()[0]));
    all.collect::<Vec<_>>().join(", ")
}

#[test]
fn each_version_runs_before_the_groups_after_it() {
    let mut world = World::web(json!({}));
    for (version, during, code, after) in [
        ("v1", "migrate-0 v1", 0, "web-0 v1"),
        ("v2", "migrate-0 v2, web-0 v1", 1, "web-0 v1"),
        ("v3", "migrate-0 v3, web-0 v1", 0, "web-0 v3"),
    ] {
        apply(&mut world, version);
        assert_eq!(later(&mut world), during);
        world.finish(&id("migrate-0"), code);
        assert_eq!(later(&mut world), after);
        world.kill(&id("web-0"));
        world.restart();
        assert_eq!(later(&mut world), after);
    }
}

#[test]
fn a_run_on_a_lost_node_is_not_repeated() {
    let mut world = World::web(json!({}));
    world.nodes(2);
    apply(&mut world, "v1");
    assert_eq!(later(&mut world), "migrate-0 v1");
    world.lose(&world.view.assignments[&id("migrate-0")].node.to_string());
    assert_eq!(later(&mut world), "");
}
