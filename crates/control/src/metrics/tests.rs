//! Shows what each agent tells, and that nothing is told twice.

use super::*;
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Event, EventId, InstanceId, Peer, Ref, Revision, observed};
use regrow_scheduler::world::{Fate, World, id, name};
use serde_json::json;
use std::time::Duration;

fn page(world: &World, node: &str, leads: bool) -> String {
    page_with(world, node, leads, &Tally::default())
}

fn page_with(world: &World, node: &str, leads: bool, tally: &Tally) -> String {
    let (mut page, plan) = (Page::default(), world.plan());
    let (view, held, now) = (&world.view, &plan.held[..], world.now);
    write(&mut page, Known { view, node: &name(node), leads, held, tally, now });
    page.into_text()
}

/// The lines of a metric, without its name.
fn lines<'a>(page: &'a str, metric: &str) -> Vec<&'a str> {
    page.lines().filter_map(|line| line.strip_prefix(metric)).filter(|rest| rest.starts_with(['{', ' '])).collect()
}

fn value(page: &str, series: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// Two nodes, one of them leads: five instances, one of which fails its check.
fn two_nodes() -> World {
    let mut world = World::new();
    world.nodes(2);
    world.service("web", json!({"checks": [{"http": "/", "fall": 1}]}));
    world.group("web", json!({"size": 5}));
    world.template("haproxy", &["web"]);
    world.settle();
    world.sick.insert(id("web-1"));
    world.live();
    world
}

/// The leader tells of its own node and of the cluster.
#[test]
fn leader() {
    let world = two_nodes();
    let page = page(&world, "n1", true);
    for (metric, expect) in [
        ("regrow_leader", &[" 1"][..]),
        ("regrow_instances", &["{group=\"web\",state=\"healthy\"} 3"]),
        ("regrow_instance_restarts_total", &["{group=\"web\"} 0"]),
        ("regrow_instance_failures_total", &["{group=\"web\"} 0"]),
        ("regrow_group_rollbacks_total", &["{group=\"web\"} 0"]),
        ("regrow_checks", &["{service=\"web\",state=\"passing\"} 3", "{service=\"web\",state=\"failing\"} 0"]),
        // The world loads it for no revision of its record.
        ("regrow_templates", &["{template=\"haproxy\",state=\"changing\"} 1"]),
        ("regrow_template_last_load_timestamp_seconds", &["{template=\"haproxy\"} 1000"]),
        ("regrow_template_rollbacks_total", &["{template=\"haproxy\"} 0"]),
        ("regrow_group_instances_wanted", &["{group=\"web\"} 5"]),
        ("regrow_group_instances_healthy", &["{group=\"web\"} 4"]),
        ("regrow_service_endpoints_in_rotation", &["{service=\"web\"} 4"]),
        ("regrow_changes_paused", &[" 0"]),
    ] {
        assert_eq!(lines(&page, metric), expect, "{metric} in\n{page}");
    }
    assert_eq!(value(&page, "regrow_nodes{state=\"ready\"}"), Some(2.0));
    assert_eq!(value(&page, "regrow_nodes{state=\"failed\"}"), Some(0.0));
}

/// Others tell only of their own node.
#[test]
fn follower() {
    let world = two_nodes();
    let page = page(&world, "n2", false);
    assert_eq!(lines(&page, "regrow_leader"), [" 0"]);
    let states = ["{group=\"web\",state=\"failing\"} 1", "{group=\"web\",state=\"healthy\"} 1"];
    assert_eq!(lines(&page, "regrow_instances"), states);
    for cluster in ["regrow_nodes", "regrow_group", "regrow_service", "regrow_changes_paused", "regrow_gossip"] {
        assert!(!page.contains(cluster), "{cluster} in\n{page}");
    }
}

/// Whatever happens, the sums over all agents are what the cluster has.
#[test]
fn sums_over_all_agents() {
    let mut world = two_nodes();
    world.kill(&id("web-0"));
    for rounds in 0..6 {
        let (one, two) = (page(&world, "n1", true), page(&world, "n2", false));
        let sum = |metric: &str, end: &str| -> f64 {
            let all = [&one, &two].map(|page| lines(page, metric)).concat();
            let values = all.iter().filter_map(|line| line.rsplit_once(' ')).filter(|(labels, _)| labels.contains(end));
            values.map(|(_, value)| value.parse::<f64>().expect("a number")).sum()
        };
        assert_eq!(sum("regrow_instances", "web"), world.view.assignments.len() as f64, "round {rounds}");
        let healthy = value(&one, "regrow_group_instances_healthy{group=\"web\"}").expect("the leader tells it");
        assert_eq!(sum("regrow_instances", "\"healthy\""), healthy, "round {rounds}");
        let series = |page: &str| page.lines().filter_map(|line| line.rsplit_once(' ')).count();
        let distinct: BTreeSet<&str> = one.lines().filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect();
        assert_eq!(distinct.len(), series(&one), "a series is told twice");
        world.round(|_| Fate::Done);
        world.live();
    }
}

/// The states of nodes and members.
#[test]
fn nodes_by_state() {
    let mut world = two_nodes();
    world.nodes(4);
    world.sick.clear();
    world.node_goal("n2", Some(NodeGoal::Drain));
    world.node_goal("n3", Some(NodeGoal::Leave));
    let states = |world: &World, metric: &str| -> String {
        let page = page(world, "n1", true);
        let all = lines(&page, metric).into_iter().filter(|line| !line.ends_with(" 0"));
        all.map(|line| line.replace("{state=\"", "").replace("\"}", "")).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(states(&world, "regrow_nodes"), "ready 2, draining 1, leaving 1");
    world.pass(Duration::from_secs(60));
    assert_eq!(states(&world, "regrow_nodes"), "ready 2, drained 1, leaving 1");
    assert_eq!(states(&world, "regrow_gossip_members"), "", "gossip is off");
    world.lose("n4");
    let peer = |standing| Peer {
        standing,
        suspect: false,
        quarantined: false,
        incarnation: 1,
        address: "127.0.0.1:7946".into(),
        tags: BTreeMap::new(),
        since: Time(0),
        why: String::new(),
        history: Vec::new(),
    };
    let standings = [("n1", Standing::Alive), ("n2", Standing::Alive), ("n4", Standing::Failed)];
    world.view.local.peers.by_name = standings.map(|(node, standing)| (name(node), peer(standing))).into();
    assert_eq!(states(&world, "regrow_nodes"), "ready 1, drained 1, leaving 1, failed 1");
    assert_eq!(states(&world, "regrow_gossip_members"), "alive 2, failed 1");
}

/// Nodes that are to write backups tell of theirs, also when there is none yet.
#[test]
fn backups_of_the_store() {
    let mut world = two_nodes();
    let told = |world: &World, node: &str| {
        let page = page(world, node, false);
        let metric = |name: &str| value(&page, name);
        (metric("regrow_backup_last_success_timestamp_seconds"), metric("regrow_backup_interval_seconds"))
    };
    world.governor(json!({}));
    assert_eq!(told(&world, "n1"), (None, None));
    let mut cluster = regrow_model::desired::Cluster::clone(world.view.cluster.as_ref().expect("applied"));
    cluster.store = serde_json::from_value(json!({"backup": {"every": "30m", "to": "/b"}})).expect("a store's spec");
    world.put(Record::Cluster(Box::new(cluster)));
    let file = observed::BackupFile { at: Time(90_500), file: "/b/1.db".into(), bytes: 1, revision: Revision(1) };
    let backup = observed::Backup { newest: Some(file), failure: None };
    world.put(Record::Backup(name("n2"), backup));
    assert_eq!(told(&world, "n1"), (Some(0.0), Some(1800.0)));
    assert_eq!(told(&world, "n2"), (Some(90.5), Some(1800.0)));
}

/// Only safety limits count, and only for who decides.
#[test]
fn held_changes() {
    let mut world = two_nodes();
    world.pause(None);
    world.group("web", json!({"size": 5, "command": ["v2", "${PORT}"]}));
    let (leader, other) = (page(&world, "n1", true), page(&world, "n2", false));
    let pause = "regrow_changes_held{limit=\"pause\"}";
    assert!(value(&leader, pause).is_some_and(|held| held > 0.0), "{leader}");
    assert_eq!(value(&other, pause), Some(0.0), "{other}");
    assert_eq!(value(&leader, "regrow_changes_paused"), Some(1.0));
    assert!(LIMITS.into_iter().all(|rule| limit(rule).is_some()));
}

fn event(kind: EventKind, object: Ref) -> Change {
    let (at, node, cause) = (Time(1), name("n1"), CauseId::new(Time(1), 0));
    let record = Event { at, node: node.clone(), kind, object, message: String::new(), detail: None, cause };
    Change::Put(Record::Event(EventId::new(at, 0, &node), Box::new(record)))
}

/// What each committed event adds to which counter.
#[test]
fn counters() {
    let world = two_nodes();
    let record = |id: &InstanceId, incarnation| {
        let seen = observed::Instance { incarnation, ..observed::Instance::clone(&world.view.instances[id]) };
        Change::Put(Record::Instance(id.clone(), Box::new(seen)))
    };
    let instance = id("web-0");
    let of = |kind| event(kind, Ref::instance(&instance));
    let group = |kind| event(kind, Ref::new(Kind::Group, &name("web")));
    let template = |kind| event(kind, Ref::new(Kind::Template, &name("haproxy")));
    let mut tally = Tally::default();
    for (changes, restarts, failures, groups, templates) in [
        (vec![of(EventKind::Started), record(&instance, 1)], 0, 0, 0, 0),
        (vec![of(EventKind::Started), record(&instance, 2)], 1, 0, 0, 0),
        (vec![of(EventKind::Adopted), record(&instance, 2)], 1, 0, 0, 0),
        (vec![of(EventKind::Stopped)], 1, 0, 0, 0),
        (vec![of(EventKind::Exited)], 1, 1, 0, 0),
        (vec![of(EventKind::StartFailed)], 1, 2, 0, 0),
        (vec![group(EventKind::RolledBack)], 1, 2, 1, 0),
        (vec![template(EventKind::Refused), template(EventKind::Restored)], 1, 2, 1, 1),
    ] {
        tally.add(Tally::of(&changes));
        let page = page_with(&world, "n1", true, &tally);
        for (series, expect) in [
            ("regrow_instance_restarts_total{group=\"web\"}", restarts),
            ("regrow_instance_failures_total{group=\"web\"}", failures),
            ("regrow_group_rollbacks_total{group=\"web\"}", groups),
            ("regrow_template_rollbacks_total{template=\"haproxy\"}", templates),
        ] {
            assert_eq!(value(&page, series), Some(f64::from(expect)), "{series} after {changes:?}");
        }
    }
    // Who leads no more, and runs none of it any more, still tells what it has counted.
    let mut gone = world;
    gone.view.assignments = Default::default();
    let page = page_with(&gone, "n1", false, &tally);
    assert_eq!(value(&page, "regrow_group_rollbacks_total{group=\"web\"}"), Some(1.0));
    assert_eq!(value(&page, "regrow_instance_failures_total{group=\"web\"}"), Some(2.0));
}
