//! Shows that containers start where there is Docker, when their image is there, and that nothing stops for an image that
//! cannot be had.

use crate::world::{Fate, World, lines, name};
use regrow_model::event::EventKind;
use serde_json::json;
use std::time::Duration;

/// A group of containers on three nodes, of which the last has no Docker.
fn world() -> World {
    let mut world = World::new();
    world.nodes(3);
    world.no_docker.insert(name("n3"));
    world.service("web", json!({"checks": [{"http": "/", "fall": 1}]}));
    container(&mut world, "web:1");
    world
}

fn container(world: &mut World, image: &str) {
    world.group("web", json!({"size": 2, "provider": "docker", "image": image, "command": [image], "port": 80}));
}

/// One round; a node without Docker looks for it in each, so `settle` has no end.
fn rounds(world: &mut World, count: usize) -> String {
    let mut last = String::new();
    for _ in 0..count {
        last = lines(&world.round(|_| Fate::Done).0);
        world.live();
    }
    last
}

#[test]
fn only_nodes_with_docker_get_containers() {
    let mut world = world();
    world.no_docker = [name("n1")].into();
    rounds(&mut world, 10);
    assert_eq!(world.places("web"), "n3 n2");
    assert_eq!(world.serving().len(), 2);
    assert_eq!(world.told(EventKind::Pulled).len(), 2);
}

#[test]
fn an_image_that_one_node_cannot_get_stops_nothing() {
    let mut world = world();
    rounds(&mut world, 10);
    world.no_image.insert((name("n2"), "web:2".to_owned()));
    container(&mut world, "web:2");
    let last = rounds(&mut world, 20);
    assert!(last.contains("held group/web: replace its instances [image] node n2: cannot pull"), "{last}");
    assert_eq!(world.serving(), ["web-0 1 web:1 :20000", "web-1 1 web:1 :20000"]);
    assert_eq!(world.told(EventKind::PullFailed).len(), 1);

    // What ends meanwhile starts again as it was.
    world.kill(&"web-1".parse().expect("an id"));
    rounds(&mut world, 10);
    assert_eq!(world.serving(), ["web-0 1 web:1 :20000", "web-1 2 web:1 :20000"]);

    // A registry is asked less and less often.
    let before = world.view.images[&name("n2")].images["web:2"].failure.clone().expect("it failed");
    assert_eq!(before.count, 1);
    world.now = world.now.after(Duration::from_secs(6));
    rounds(&mut world, 3);
    world.now = world.now.after(Duration::from_secs(6));
    rounds(&mut world, 3);
    let after = world.view.images[&name("n2")].images["web:2"].failure.clone().expect("it failed");
    assert_eq!(after.count, 2);

    world.no_image.clear();
    world.now = world.now.after(Duration::from_secs(10));
    rounds(&mut world, 40);
    assert_eq!(world.serving(), ["web-0 2 web:2 :20000", "web-1 3 web:2 :20000"]);
    assert_eq!(Vec::from_iter(world.view.images[&name("n2")].images.keys()), ["web:2"]);
}

#[test]
fn the_time_of_a_pull_counts_against_no_version() {
    let mut world = world();
    let image = "web:1".to_owned();
    world.no_image.extend([(name("n1"), image.clone()), (name("n2"), image)]);
    rounds(&mut world, 5);
    world.now = world.now.after(Duration::from_secs(600));
    rounds(&mut world, 5);
    assert!(world.view.group_status.values().all(|status| status.bad.is_empty()));
    assert_eq!(world.serving(), Vec::<String>::new());
    world.no_image.clear();
    world.now = world.now.after(Duration::from_secs(600));
    rounds(&mut world, 10);
    assert_eq!(world.serving().len(), 2);
}

#[test]
fn a_node_that_cannot_pull_is_avoided_until_it_can() {
    let mut world = world();
    world.no_image.insert((name("n2"), "web:1".to_owned()));
    rounds(&mut world, 20);
    let serving = world.serving();
    assert_eq!((world.places("web").as_str(), serving.len()), ("n1 n1", 2));
    world.now = world.now.after(Duration::from_secs(600));
    rounds(&mut world, 20);
    assert_eq!(world.serving(), serving, "nothing is stopped for balance");
    world.no_image.clear();
    world.now = world.now.after(Duration::from_secs(600));
    rounds(&mut world, 40);
    assert_eq!(world.places("web"), "n1 n2");
}

#[test]
fn a_rollback_gets_the_old_image_again() {
    let mut world = world();
    rounds(&mut world, 10);
    world.broken.insert("web:2".to_owned());
    container(&mut world, "web:2");
    rounds(&mut world, 20);
    assert_eq!(world.serving().len(), 1);
    world.now = world.now.after(Duration::from_secs(31));
    rounds(&mut world, 30);
    assert_eq!(world.serving().iter().filter(|line| line.contains("web:1")).count(), 2);
}

#[test]
fn an_update_with_the_same_image_checks_the_nodes_first() {
    let mut world = world();
    rounds(&mut world, 10);
    let serving = world.serving();
    world.no_image.insert((name("n1"), "web:1".to_owned()));
    world.group("web", json!({"size": 2, "provider": "docker", "image": "web:1", "command": ["other"], "port": 80}));
    rounds(&mut world, 20);
    assert_eq!(world.serving(), serving);
}
