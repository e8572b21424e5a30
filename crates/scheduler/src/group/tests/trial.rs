//! Shows that a version which crashes soon after its rollout is rolled back, and a later crash loop is not.

use crate::world::{World, id};
use regrow_model::event::EventKind;
use serde_json::{Value, json};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Two workers without checks that have just changed from `v1` to `v2`.
fn updated(update: Value) -> World {
    let mut world = World::web(json!({"service": null, "size": 2}));
    world.pass(120 * SECOND);
    world.group("web", json!({"service": null, "size": 2, "command": ["v2"], "update": update}));
    world.pass(3 * SECOND);
    assert_eq!(world.told(EventKind::RolloutDone).len(), 2);
    world
}

fn crash(world: &mut World, times: u32, every: Duration) {
    for _ in 0..times {
        world.kill(&id("web-0"));
        world.pass(every);
    }
    world.pass(10 * SECOND);
}

fn programs(world: &World) -> Vec<String> {
    world.serving().iter().filter_map(|line| line.split(' ').nth(2).map(str::to_owned)).collect()
}

#[test]
fn three_crashes_in_the_first_minute_roll_back() {
    // The longer pauses exceed `backoff.reset`. Each crash begins the minute again.
    for every in [3 * SECOND, 20 * SECOND, 50 * SECOND] {
        let mut world = updated(json!({}));
        crash(&mut world, 3, every);
        assert_eq!(programs(&world), ["v1", "v1"]);
        let told = world.told(EventKind::RolledBack);
        assert!(told.len() == 1 && told[0].contains("web-0 exited 3 times in a row"), "{told:?}");
    }
}

#[test]
fn fewer_or_later_crashes_do_not() {
    let mut world = updated(json!({}));
    crash(&mut world, 2, 3 * SECOND);
    world.pass(60 * SECOND);
    crash(&mut world, 4, 5 * SECOND);
    assert_eq!(programs(&world), ["v2", "v2"]);
    assert!(world.view.group_status.values().all(|status| status.previous.is_none()));

    let mut world = updated(json!({"rollback": false}));
    crash(&mut world, 4, 5 * SECOND);
    assert_eq!(programs(&world), ["v2", "v2"]);
}

/// Somebody sees `v2` crash and applies a fix, which is broken too.
#[test]
fn a_failed_fix_does_not_end_on_the_version_that_crashed() {
    for crashes_before in [0, 2] {
        let mut world = updated(json!({}));
        crash(&mut world, crashes_before, 3 * SECOND);
        world.crashing.insert("v3".to_owned());
        world.group("web", json!({"service": null, "size": 2, "command": ["v3"]}));
        world.pass(30 * SECOND);
        if crashes_before == 0 {
            assert_eq!(programs(&world), ["v2", "v2"]);
            crash(&mut world, 3, 20 * SECOND);
        }
        assert_eq!(programs(&world), ["v1", "v1"], "{crashes_before}");
    }
}

#[test]
fn instances_without_checks_are_watched_for_five_seconds() {
    let is_watched = |world: &World| world.standing("web").watched;
    let mut world = updated(json!({}));
    assert!(is_watched(&world));
    world.pass(4 * SECOND);
    assert!(!is_watched(&world));

    let mut checked = World::web(json!({}));
    checked.settle();
    assert!(!is_watched(&checked));
}
