//! Shows on which nodes instances run, and how they move.

use crate::world::{Fate, World, id, lines, name};
use regrow_model::desired::{Assignment, NodeGoal};
use regrow_model::{InstanceId, Key};
use serde_json::json;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Plans step by step until nothing changes for 20 s. At every step at least `floor` instances of `web` serve.
fn settle_with(world: &mut World, floor: usize) -> String {
    for _ in 0..500 {
        let (plan, moved) = world.round(|_| Fate::Done);
        let lived = world.live();
        let serving = world.serving().iter().filter(|line| line.starts_with("web")).count();
        assert!(serving >= floor, "{serving} serve:\n{}", lines(&plan));
        if let Some(at) =
            plan.recheck_at.filter(|at| !moved && !lived && *at > world.now && at.since(world.now) < 20 * SECOND)
        {
            world.now = at;
        } else if !moved && !lived {
            return lines(&plan);
        }
    }
    panic!("does not settle:\n{}", lines(&world.plan()));
}

#[test]
fn a_group_is_spread_over_nodes_whatever_else_runs_there() {
    let mut world = World::web(json!({"size": 1}));
    world.nodes(3);
    world.group("other", json!({"size": 3, "service": null}));
    world.settle();
    world.group("web", json!({"size": 4}));
    world.settle();
    let mut places: Vec<String> = world.places("web").split(' ').map(str::to_owned).collect();
    places.sort();
    places.dedup();
    assert_eq!(places, ["n1", "n2", "n3"]);
}

#[test]
fn spread_over_zones_comes_before_nodes() {
    let mut world = World::web(json!({"size": 0}));
    for (node, zone) in [("n1", "a"), ("n2", "a"), ("n3", "a"), ("n4", "b")] {
        world.node(node, json!({"zone": zone}));
    }
    world.group("web", json!({"size": 4, "placement": {"spread": "zone"}}));
    world.settle();
    assert_eq!(world.places("web").matches("n4").count(), 2);
}

#[test]
fn only_nodes_that_match() {
    let mut world = World::web(json!({"size": 0}));
    world.node("n2", json!({"disk": "ssd"}));
    world.group("web", json!({"size": 2, "placement": {"nodes": ["disk=ssd"]}}));
    world.settle();
    assert_eq!(world.places("web"), "n2 n2");
    // Another node is chosen: the instances move there, one at a time.
    world.node("n3", json!({}));
    world.group("web", json!({"size": 2, "placement": {"nodes": ["n3"]}}));
    assert_eq!(settle_with(&mut world, 2), "");
    assert_eq!(world.places("web"), "n3 n3");
    world.group("web", json!({"size": 3, "placement": {"nodes": ["disk=hdd"]}}));
    let held = settle_with(&mut world, 1);
    assert!(held.contains("[placement] no node matches its `placement.nodes`: disk=hdd"), "{held}");
}

#[test]
fn one_on_each_node_follows_the_nodes() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("proxy", json!({"port": 8080, "placement": {"per_node": 1}}));
    world.settle();
    let mut places: Vec<String> = world.places("proxy").split(' ').map(str::to_owned).collect();
    places.sort();
    assert_eq!(places, ["n1", "n2", "n3"]);
    assert_eq!(world.view.groups[&name("proxy")].spec.size, 3);
    world.node("n4", json!({}));
    world.settle();
    assert_eq!((world.places("proxy").len(), world.view.groups[&name("proxy")].spec.size), (11, 4));
    // It stays on a drained node, goes with a node that leaves, and is not moved when its node fails.
    world.node_goal("n4", Some(NodeGoal::Drain));
    world.settle();
    assert!(world.places("proxy").contains("n4"));
    world.node_goal("n4", Some(NodeGoal::Leave));
    world.settle();
    assert!(!world.places("proxy").contains("n4"));
    world.lose("n3");
    world.settle();
    let mut places: Vec<String> = world.places("proxy").split(' ').map(str::to_owned).collect();
    places.sort();
    assert_eq!((places, world.view.assignments_of(&name("proxy")).count()), (vec!["n1".into(), "n2".into()], 2));
}

/// Three nodes with one `proxy` each, of which n3 is cut off until it counts as lost. Returns the slot of n3.
fn proxy_of_a_lost_node() -> (World, InstanceId) {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("proxy", json!({"service": null, "port": 8080, "placement": {"per_node": 1}}));
    world.settle();
    let (slot, _) = world.view.assignments.iter().find(|(_, it)| it.node == name("n3")).expect("a slot on n3");
    let slot = slot.clone();
    world.cut_off("n3");
    world.settle();
    assert_eq!(world.view.groups[&name("proxy")].spec.size, 2);
    (world, slot)
}

#[test]
fn one_on_each_node_outlasts_a_partition() {
    let (mut world, slot) = proxy_of_a_lost_node();
    let before = Assignment::clone(&world.view.assignments[&slot]);
    // Another node does not take the slot.
    world.node("n4", json!({}));
    world.settle();
    world.view.delete(&Key::Member(name("n3")));
    world.node("n3", json!({}));
    world.settle();
    assert_eq!((&*world.view.assignments[&slot].value, world.view.is_healthy(&slot)), (&before, true));
    assert_eq!(world.view.groups[&name("proxy")].spec.size, 4);
}

#[test]
fn a_lost_node_holds_up_no_update_and_follows_when_it_is_back() {
    let (mut world, slot) = proxy_of_a_lost_node();
    // Until then, the failure of the only member of gossip looks like a partition.
    world.pass(crate::member::FRESH);
    let changed = json!({"service": null, "port": 8080, "placement": {"per_node": 1}, "environment": {"V": "2"}});
    world.group("proxy", changed);
    world.pass(10 * SECOND);
    let version = world.view.groups[&name("proxy")].version();
    assert_eq!(world.view.group_status[&name("proxy")].good.as_ref().map(|good| good.version), Some(version));
    world.view.delete(&Key::Member(name("n3")));
    world.node("n3", json!({}));
    world.pass(10 * SECOND);
    assert_eq!((world.view.assignments[&slot].version, world.view.is_healthy(&slot)), (version, true));
}

#[test]
fn the_slot_of_a_lost_node_goes_with_the_node_or_after_a_day() {
    let (mut world, slot) = proxy_of_a_lost_node();
    world.node_goal("n3", Some(NodeGoal::Leave));
    world.settle();
    assert!(!world.view.assignments.contains_key(&slot));

    let (mut world, slot) = proxy_of_a_lost_node();
    world.pass(23 * 3600 * SECOND);
    assert!(world.view.assignments.contains_key(&slot));
    world.pass(3601 * SECOND);
    assert!(!world.view.assignments.contains_key(&slot) && !world.view.instances.contains_key(&slot));
}

#[test]
fn a_drained_node_loses_no_capacity() {
    for (size, port) in [(1, json!("20000-29999")), (3, json!("20000-29999")), (2, json!(8080))] {
        let mut world = World::web(json!({"size": 0}));
        world.nodes(3);
        world.group("web", json!({"size": size, "port": port}));
        world.settle();
        for node in ["n1", "n2", "n3"] {
            // They are new: nothing moves there for balance.
            ["n1", "n2", "n3"].iter().for_each(|node| world.node(node, json!({})));
            world.node_goal(node, Some(NodeGoal::Drain));
            assert_eq!(settle_with(&mut world, size), "", "{size} {node}");
            assert!(!world.places("web").contains(node), "{}", world.places("web"));
            assert_eq!(world.view.assignments_of(&name("web")).count(), size);
            world.node_goal(node, None);
            settle_with(&mut world, size);
        }
    }
}

/// A fixed port on every node leaves no room to replace first: one at a time is missing, and waits for its node.
#[test]
fn a_drain_without_room_keeps_the_floor() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("web", json!({"size": 3, "port": 8080}));
    world.settle();
    world.node_goal("n2", Some(NodeGoal::Drain));
    let held = settle_with(&mut world, 2);
    assert!(held.contains("[placement] port 8080 is taken on every node"), "{held}");
    assert_eq!(world.places("web").split(' ').count(), 2);
    world.node_goal("n2", None);
    settle_with(&mut world, 2);
    assert_eq!(world.places("web").split(' ').count(), 3);
    // Where none may be missing, the instance stays, and the reason is told.
    world.group("web", json!({"size": 3, "port": 8080, "min_healthy": 3}));
    world.node_goal("n2", Some(NodeGoal::Drain));
    let held = settle_with(&mut world, 3);
    assert!(held.contains("[min-healthy] 3 instances of group web are healthy, and at least 3 must stay"), "{held}");
}

/// A group without a service stops first and starts then: never two at once.
#[test]
fn a_worker_never_runs_twice() {
    let mut world = World::new();
    world.nodes(2);
    world.group("cron", json!({"size": 1, "service": null}));
    world.settle();
    world.pass(Duration::from_secs(2));
    let node = world.places("cron");
    world.node_goal(&node, Some(NodeGoal::Drain));
    for _ in 0..50 {
        world.round(|_| Fate::Done);
        world.live();
        assert!(world.processes.len() <= 1);
    }
    assert!(world.places("cron") != node && !world.places("cron").is_empty());
}

#[test]
fn data_stays_where_it_is() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("db", json!({"size": 2, "data": ["/srv/db"]}));
    world.settle();
    let before = world.places("db");
    let home = before.split(' ').next().expect("a node").to_owned();
    world.lose(&home);
    let held = settle_with(&mut world, 0);
    assert!(held.contains(&format!("[data] its data is on {home}, which is not there")), "{held}");
    assert_eq!(world.places("db").split(' ').count(), 1);
    world.view.delete(&regrow_model::Key::Member(name(&home)));
    world.node(&home, json!({}));
    for instance in ["db-0", "db-1"] {
        // The node has lost its processes: its agent finds that out.
        if !world.processes.contains_key(&id(instance)) {
            let cause = world.cause();
            let exit = regrow_model::process::Exit {
                code: None,
                signal: Some(9),
                at: world.now,
                reason: None,
                tail: String::new(),
            };
            let life = world.view.instances[&id(instance)].incarnation;
            let told = crate::instance::exited;
            let recorded = told(&world.view, &name(&home), &id(instance), life, &exit, world.now, &cause);
            world.commit(recorded);
        }
    }
    world.settle();
    assert_eq!(world.places("db"), before);
    // Its number comes back to the same node, also after the group was smaller.
    world.group("db", json!({"size": 0, "data": ["/srv/db"]}));
    world.settle();
    assert!(world.processes.is_empty());
    world.group("db", json!({"size": 2, "data": ["/srv/db"]}));
    world.settle();
    assert_eq!(world.places("db"), before);
    // A drained node stops it, and has it back when it is ready.
    world.node_goal(&home, Some(NodeGoal::Drain));
    let held = settle_with(&mut world, 0);
    assert!(held.contains("is drained (`regrow node ready"), "{held}");
    world.node_goal(&home, None);
    world.settle();
    assert_eq!(world.places("db"), before);
}

/// One that serves is not stopped for one that does not.
#[test]
fn scaling_down_leaves_what_serves() {
    let mut world = World::web(json!({"size": 2}));
    world.settle();
    world.sick.insert(id("web-0"));
    world.live();
    world.group("web", json!({"size": 1}));
    let held = lines(&world.settle());
    assert!(held.contains("it serves until the other instances of group web are healthy"), "{held}");
    assert_eq!(world.serving().len(), 1);
    world.sick.clear();
    settle_with(&mut world, 1);
    assert_eq!(world.serving(), ["web-0 1 v1 :20000"]);
}

/// A node that comes gets its share, one instance at a time, when it has been there for a while.
#[test]
fn a_new_node_gets_its_share() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(2);
    world.group("web", json!({"size": 6}));
    world.group("lone", json!({"size": 1}));
    world.settle();
    world.now = world.now.after(Duration::from_secs(60));
    world.node("n3", json!({}));
    let before = world.places("web");
    world.settle();
    assert_eq!(world.places("web"), before);
    world.now = world.now.after(Duration::from_secs(30));
    let lone = world.view.assignments[&id("lone-0")].incarnation;
    assert_eq!(settle_with(&mut world, 5), "");
    for node in ["n1", "n2", "n3"] {
        assert_eq!(world.places("web").matches(node).count(), 2, "{}", world.places("web"));
    }
    assert_eq!(world.view.assignments[&id("lone-0")].incarnation, lone);
}

/// The instance that is started first does not count where the moved one goes.
#[test]
fn a_drain_keeps_a_group_spread() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(3);
    world.group("web", json!({"size": 2, "update": {"max_surge": 1, "max_unavailable": 0}}));
    world.settle();
    let node = world.places("web").split(' ').next().expect("a node").to_owned();
    world.node_goal(&node, Some(NodeGoal::Drain));
    settle_with(&mut world, 2);
    let places = world.places("web");
    let mut nodes: Vec<&str> = places.split(' ').collect();
    nodes.dedup();
    assert!(nodes.len() == 2 && !places.contains(&node), "{places}");
}

/// Agents that share a machine share its ports: the port of the instance that has stopped is free again.
#[test]
fn a_fixed_port_moves_between_agents_of_one_machine() {
    let mut world = World::new();
    let neighbour = regrow_model::observed::Node::clone(&world.view.nodes[&name("n1")]);
    world.put(regrow_model::key::Record::Node(name("n2"), Box::new(neighbour)));
    world.group("cron", json!({"size": 1, "service": null, "port": 8080}));
    world.pass(2 * SECOND);
    let node = world.places("cron");
    world.node_goal(&node, Some(NodeGoal::Drain));
    assert_eq!(settle_with(&mut world, 0), "");
    assert!(world.places("cron") != node && !world.places("cron").is_empty());
}

/// Instances that fail their checks everywhere do not hold up a drain: an operator has asked for it.
#[test]
fn a_drain_does_not_wait_for_what_fails_anyway() {
    let mut world = World::web(json!({"size": 0}));
    world.nodes(2);
    world.group("web", json!({"size": 6, "replace_failing": "10m"}));
    world.settle();
    world.sick.extend((0..6).map(|slot| id(&format!("web-{slot}"))));
    world.live();
    world.node_goal("n2", Some(NodeGoal::Drain));
    for _ in 0..10 {
        settle_with(&mut world, 0);
        world.now = world.now.after(60 * SECOND);
    }
    let left = world.view.assignments.values().filter(|assignment| assignment.node == name("n2")).count();
    assert_eq!(left, 0);
}

/// An instance stays where it is if the node with fewer has no port for it. Otherwise it would restart for ever.
#[test]
fn no_instance_moves_for_balance_to_a_node_without_a_free_port() {
    let mut world = World::web(json!({"size": 2, "port": "20000-20001"}));
    world.settle();
    world.node("n2", json!({}));
    world.group("other", json!({"service": null, "size": 1, "port": 20000, "placement": {"nodes": ["n2"]}}));
    world.group("more", json!({"service": null, "size": 1, "port": 20001, "placement": {"nodes": ["n2"]}}));
    world.settle();
    world.pass(300 * SECOND);
    let restarts = |slot| world.view.assignments[&id(slot)].incarnation - 1;
    assert_eq!((world.places("web").as_str(), restarts("web-0"), restarts("web-1")), ("n1 n1", 0, 0));
}

#[test]
fn a_removed_node_leaves_no_record() {
    let mut world = World::web(json!({}));
    world.nodes(2);
    world.template("lb", &["web"]);
    world.put(regrow_model::key::Record::Template(name("lb"), name("n2"), Box::default()));
    world.node_goal("n2", Some(NodeGoal::Stop));
    world.settle();
    world.view.delete(&regrow_model::Key::Node(name("n2")));
    world.settle();
    assert!(world.view.node_goals.is_empty() && world.view.template_status.keys().all(|(_, node)| *node != name("n2")));
}

#[test]
fn few_groups_move_to_a_new_node_at_once() {
    let mut world = World::new();
    (0..20).for_each(|number| world.group(&format!("g{number}"), json!({"service": null})));
    world.pass(5 * SECOND);
    world.nodes(2);
    world.now = world.now.after(30 * SECOND);
    let (plan, _) = world.round(|_| Fate::Done);
    assert_eq!(plan.actions.len(), crate::group::balance::MOVES_MAX);
    assert!(crate::group::plan(&world.view, world.now).actions.is_empty(), "the others wait");
    world.pass(60 * SECOND);
    assert_eq!(world.view.assignments.ids_on(&name("n2")).len(), 30);
}

#[test]
fn an_update_counts_a_new_node_for_the_floor_of_a_per_node_group() {
    let spec = |program| json!({"command": [program, "${PORT}"], "placement": {"per_node": 1}});
    let mut world = World::web(spec("v1"));
    world.nodes(2);
    world.pass(Duration::from_secs(60));
    world.group("web", spec("v2"));
    let disrupts = |world: &World| world.plan().actions.iter().any(|planned| planned.disrupts.is_some());
    for _ in 0..5 {
        world.round(|planned| if planned.disrupts.is_some() { Fate::Left } else { Fate::Done });
    }
    assert!(disrupts(&world));
    world.node("n3", json!({}));
    assert!(!disrupts(&world));
    world.pass(Duration::from_secs(60));
    assert_eq!(world.view.assignments.values().filter(|it| it.workload.command()[0] == "v2").count(), 3);
}

#[test]
fn the_restart_of_an_agent_moves_nothing() {
    let mut world = World::web(json!({"size": 2}));
    world.nodes(3);
    world.pass(120 * SECOND);
    let node = world.view.assignments[&id("web-1")].node.clone();
    let mut record = regrow_model::observed::Node::clone(&world.view.nodes[&node]);
    record.away = true;
    world.put(regrow_model::key::Record::Node(node, Box::new(record)));
    assert_eq!(lines(&world.plan()), "");
}
