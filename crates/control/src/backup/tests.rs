//! Who writes backups, when, which files go, and what is told of them.

use super::*;
use regrow_model::desired::NodeGoal;
use regrow_model::{Revision, Standing};
use regrow_scheduler::world::{World, name};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3_600);

/// So many nodes with backups to `/srv/backups`, as the spec's other keys of `backup` say.
fn world(nodes: usize, mut backup: Value) -> World {
    let mut world = World::new();
    world.nodes(nodes);
    world.governor(json!({}));
    backup["to"] = "backups".into();
    let store = serde_json::from_value(json!({ "backup": backup })).expect("a store's spec");
    let cluster =
        desired::Cluster { store, ..desired::Cluster::clone(world.view.cluster.as_ref().expect("a cluster")) };
    world.put(Record::Cluster(Box::new(cluster)));
    world
}

fn host_store(world: &mut World, node: &str) {
    let record = observed::Node { hosts_store: true, ..observed::Node::clone(&world.view.nodes[&name(node)]) };
    world.put(Record::Node(name(node), Box::new(record)));
}

fn attempt(world: &mut World, node: &str, at: Time, result: Result<(), &str>) {
    let file = BackupFile { at, file: "/srv/backups/a.db".into(), bytes: 9, revision: Revision(5) };
    let result = result.map(|()| file).map_err(str::to_owned);
    let recorded = attempted(&world.view, &name(node), at, result.as_ref(), &CauseId::new(at, 1));
    world.commit(recorded);
}

fn writing(world: &World) -> String {
    writers(&world.view).into_iter().map(Name::as_str).collect::<Vec<_>>().join(" ")
}

/// How long after the start of the world a node's next backup is due.
fn due_after(world: &World, node: &str) -> Option<Duration> {
    next(&world.view, &name(node)).map(|(at, _)| at.since(Time(1_000_000)))
}

/// Three nodes, or all; the one that hosts the store is among them. Another takes the place of one that is drained or has
/// failed.
#[test]
fn three_nodes_write_backups() {
    assert_eq!(writing(&world(1, json!({}))), "n1");
    assert_eq!(writing(&world(2, json!({}))), "n1 n2");
    let mut world = world(6, json!({}));
    assert_eq!(writing(&world), "n1 n2 n3");
    host_store(&mut world, "n5");
    assert_eq!(writing(&world), "n5 n1 n2");
    world.node_goal("n1", Some(NodeGoal::Drain));
    assert_eq!(writing(&world), "n5 n2 n3");
    world.lose("n5");
    assert_eq!(writing(&world), "n2 n3 n4");
    // Gossip knows first; the lease still holds.
    let mut member = observed::Member::clone(&world.view.members[&name("n5")]);
    member.standing = Standing::Failed;
    world.put(Record::Member(name("n2"), Box::new(member)));
    assert_eq!(writing(&world), "n3 n4 n6");
    for node in ["n2", "n3", "n4", "n6"] {
        world.node_goal(node, Some(NodeGoal::Drain));
    }
    assert_eq!(writing(&world), "n1 n3 n4", "a drained node is better than none");
}

/// The first backups follow each other, the next ones follow the record: a restart of the agent changes nothing, and what
/// became due while it was off is made soon.
#[test]
fn the_next_backup_follows_the_record() {
    let mut world = world(4, json!({}));
    let due = |world: &World| ["n1", "n2", "n3", "n4"].map(|node| due_after(world, node).map(|due| due.as_secs()));
    assert_eq!(due(&world), [Some(0), Some(10), Some(20), None]);
    let at = world.now.after(MINUTE);
    attempt(&mut world, "n2", at, Ok(()));
    assert_eq!(due(&world), [Some(0), Some(3_660), Some(20), None]);
    for (restart, expect) in [(30 * MINUTE, 3_660), (90 * MINUTE, 5_410)] {
        let since = Time(1_000_000).after(restart);
        let record = observed::Node { since, ..observed::Node::clone(&world.view.nodes[&name("n2")]) };
        world.put(Record::Node(name("n2"), Box::new(record)));
        assert_eq!(due_after(&world, "n2"), Some(Duration::from_secs(expect)), "restarted after {restart:?}");
    }
    assert_eq!(due_after(&World::new(), "n1"), None, "the spec orders no backups");
}

/// After a failure the next attempt comes after a minute, then later and later, but never later than usual; and at once
/// when the settings have changed.
#[test]
fn failures_are_tried_again() {
    for (every, expect) in [("1h", [1, 2, 4, 8, 15, 15]), ("5m", [1, 2, 4, 5, 5, 5])] {
        let mut world = world(1, json!({ "every": every }));
        for minutes in expect {
            let at = world.now;
            attempt(&mut world, "n1", at, Err("no space"));
            let (due, _) = next(&world.view, &name("n1")).expect("it writes backups");
            assert_eq!(due.since(at), minutes * MINUTE, "every {every}");
            world.now = due;
        }
        let applied = world.now.after(MINUTE);
        let cluster = world.view.cluster.as_ref().expect("a cluster");
        let cluster = desired::Cluster { at: applied, ..desired::Cluster::clone(cluster) };
        world.put(Record::Cluster(Box::new(cluster)));
        assert_eq!(next(&world.view, &name("n1")).map(|(due, _)| due), Some(applied));
    }
}

/// One event when backups begin to fail, and one when they succeed again.
#[test]
fn events_tell_of_changes_only() {
    let mut world = world(1, json!({}));
    let results = [Ok(()), Ok(()), Err("no space"), Err("denied"), Ok(()), Ok(()), Err("no space"), Ok(())];
    for (minute, result) in results.into_iter().enumerate() {
        attempt(&mut world, "n1", Time(1_000_000).after(minute as u32 * MINUTE), result);
    }
    let failed = "node/n1: cannot back up the store: no space";
    assert_eq!(world.told(EventKind::BackupFailed), [failed, failed]);
    let recovered =
        ["2 failures", "1 failure"].map(|times| format!("node/n1: backed up the store again after {times}"));
    assert_eq!(world.told(EventKind::BackupRecovered), recovered);
}

/// What is wrong is said while it is wrong: a failure at once, an old backup when two are missing.
#[test]
fn problems_are_told() {
    let mut world = world(4, json!({}));
    let start = world.now;
    let told = |world: &World, node: &str, after| problem(&world.view, &name(node), start.after(after));
    assert_eq!(told(&world, "n1", 2 * HOUR), None);
    let none = "there is none, but one is due every 1h";
    assert_eq!(told(&world, "n1", 2 * HOUR + MINUTE).as_deref(), Some(none));
    assert_eq!(told(&world, "n4", 9 * HOUR), None, "it writes none");
    attempt(&mut world, "n1", start.after(HOUR), Ok(()));
    assert_eq!(told(&world, "n1", 3 * HOUR), None);
    let old = "the newest is 2h 1m old, but one is due every 1h";
    assert_eq!(told(&world, "n1", 3 * HOUR + MINUTE).as_deref(), Some(old));
    attempt(&mut world, "n1", start.after(2 * HOUR), Err("no space"));
    attempt(&mut world, "n1", start.after(2 * HOUR + MINUTE), Err("denied"));
    assert_eq!(told(&world, "n1", 2 * HOUR + 2 * MINUTE).as_deref(), Some("failing for 2m: denied"));
    let first = &problems(&world.view, start.after(2 * HOUR + 2 * MINUTE))[0];
    assert_eq!((first.title.as_str(), first.reason.as_str()), ("Backups on n1 fail", "failing for 2m: denied"));
    let lines = on_node(&world.view, &name("n1"), start.after(2 * HOUR + 2 * MINUTE));
    let expect =
        ["next store backup on n1: in 1m", "newest store backup on n1: 1h 2m ago, revision 5, /srv/backups/a.db"];
    assert_eq!(lines, expect);
}

/// Only the oldest of a node's own backups are deleted, never the new one, whatever else is in the folder.
#[test]
fn only_own_old_files_go() {
    let world = world(1, json!({"keep": 2}));
    let (_, order) = next(&world.view, &name("n1")).expect("it writes backups");
    assert_eq!(order.folder, "/srv/backups");
    let file = |day: u32| format!("regrow-2026-12-{day:02}T07-00-00Z.shop.n1.db");
    assert_eq!(order.file_name(Time(1_798_009_200_123)), file(23));
    let others = [
        "regrow-2026-12-01T07-00-00Z.shop.n2.db",
        "regrow-2026-12-01T07-00-00Z.test.n1.db",
        "regrow-2026-12-01T07-00-00Z.shop.n1.db.gz",
        "regrow-before-upgrade.shop.n1.db",
        "regrow-2026-12-0aT07-00-00Z.shop.n1.db",
        "regrow-2026-12-01T07-00-00Z.db",
        "backup.db",
    ];
    let surplus = |days: &[u32], written: u32| {
        let names = days.iter().map(|day| file(*day)).chain(others.map(str::to_owned));
        order.surplus(names, &file(written))
    };
    assert_eq!(surplus(&[23], 23), Vec::<String>::new());
    assert_eq!(surplus(&[22, 23], 23), Vec::<String>::new());
    assert_eq!(surplus(&[23, 20, 22, 21], 23), [file(20), file(21)]);
    assert_eq!(surplus(&[23, 20, 22, 21], 20), [file(21), file(22)], "the clock was set back");
    assert_eq!(surplus(&[23, 18, 19, 20], 20), [file(23), file(18)], "one from the future is not the newest");
}
