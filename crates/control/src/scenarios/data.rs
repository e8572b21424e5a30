//! The plans of changes that concern data, and the time that a database gets.

use crate::apply::{self, OrderError};
use crate::reconcile::Command;
use regrow_model::desired::NodeGoal;
use regrow_model::event::EventKind;
use regrow_model::{Action, observed};
use regrow_plan::DataRisk;
use regrow_scheduler::data::listing;
use regrow_scheduler::world::{Fate, World, id, name};
use serde_json::json;
use std::assert_matches;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

/// Applies these groups, and returns the warnings of the plan.
fn apply(world: &mut World, groups: &str, orphan_data: bool) -> Result<Vec<DataRisk>, OrderError> {
    let files = [("regrow.yaml".to_owned(), format!("cluster: shop\ngroups: {{{groups}}}"))];
    let resolved = apply::resolve("/srv", &files, &Default::default()).expect("a valid spec");
    let command = Command::Apply(Box::new(regrow_plan::Resolved { orphan_data, ..resolved }));
    let cause = world.cause();
    let (differences, recorded) = command.work_out(&world.view, &cause, world.now)?;
    world.commit(recorded);
    Ok(differences.into_iter().flat_map(|difference| difference.data_risks).collect())
}

/// Three nodes, of which only `n2` takes instances at first.
fn running(groups: &str) -> World {
    let mut world = World::new();
    world.nodes(3);
    ["n1", "n3"].iter().for_each(|node| world.node_goal(node, Some(NodeGoal::Drain)));
    apply(&mut world, groups, false).expect("it is new");
    world.pass(MINUTE);
    ["n1", "n3"].iter().for_each(|node| world.node_goal(node, None));
    world
}

#[test]
fn a_change_that_can_start_empty_needs_a_confirmation() {
    for (after, is_refused) in [
        ("db: {command: [v1], data: [pg/tables, journal]}", false),
        ("db: {command: [v1], data: [/srv/./pg/tables/]}", false),
        ("db: {command: [v1], data: [pg]}", false),
        ("db: {command: [v1], data: [pg/tables], size: 0}", false),
        ("postgres: {command: [v1], data: [pg/tables]}", false),
        ("db: {command: [v1]}", true),
        ("db: {command: [v1], data: [pg/tables/17]}", true),
        ("db: {command: [v1], data: ['pg/tables-${SLOT}']}", true),
        ("postgres: {command: [v1], data: [other]}", true),
        ("postgres: {command: [v1]}", true),
    ] {
        let mut world = running("db: {command: [v1], data: [pg/tables]}");
        assert_eq!(apply(&mut world, after, false).is_err(), is_refused, "{after}");
        assert_eq!(apply(&mut world, after, true).expect(after).len(), usize::from(is_refused), "{after}");
    }
}

#[test]
fn a_renamed_group_starts_on_its_data_when_the_old_one_has_stopped() {
    let mut world = running("db: {command: [v1], data: [tables]}");
    apply(&mut world, "postgres: {command: [v1], data: [tables]}", false).expect("a rename");
    for _ in 0..10 {
        world.round(|planned| if matches!(planned.action, Action::Stop { .. }) { Fate::Left } else { Fate::Done });
    }
    assert!(world.processes.keys().eq([&id("db-0")]));
    world.pass(MINUTE);
    assert_eq!(world.view.instances[&id("postgres-0")].node, name("n2"));
    let listed = listing::list(&world.view);
    assert_matches!(&listed[..], [only] if only.owners == [id("postgres-0")], "{listed:?}");
}

#[test]
fn a_group_that_grows_while_it_stops_keeps_its_lowest_slots() {
    let groups = |size: u32| format!("db: {{command: [v1], size: {size}, data: ['tables-${{SLOT}}']}}");
    let mut world = running(&groups(2));
    apply(&mut world, &groups(0), false).expect("it stops");
    for _ in 0..10 {
        world.round(|planned| match &planned.action {
            Action::Stop { instance, .. } if instance.slot == 1 => Fate::Left,
            _ => Fate::Done,
        });
    }
    apply(&mut world, &groups(1), false).expect("it starts");
    world.pass(MINUTE);
    assert!(world.processes.keys().eq([&id("db-0")]), "{:?}", world.processes);
}

#[test]
fn a_return_to_dropped_data_needs_a_confirmation() {
    let mut world = running("db: {command: [v1], data: [tables]}");
    apply(&mut world, "db: {command: [v1], placement: {nodes: [n3]}}", true).expect("it is confirmed");
    world.pass(MINUTE);
    let refusal = apply(&mut world, "db: {command: [v1], data: [tables]}", false).expect_err("it has moved");
    assert!(refusal.to_string().contains("db-0 leaves its files on n3"), "{refusal}");
}

#[test]
fn orphaned_data_on_another_node_needs_a_confirmation() {
    let mut world = running("db: {command: [v1], data: [tables]}");
    apply(&mut world, "store: {command: [v1], data: [other], placement: {nodes: [n3]}}", true)
        .expect("it is confirmed");
    world.pass(MINUTE);
    let refusal = apply(&mut world, "store: {command: [v2], data: [other, tables]}", false).expect_err("it is on n2");
    assert!(refusal.to_string().contains("/srv/tables is on n2"), "{refusal}");
}

#[test]
fn a_new_group_on_orphaned_data_gets_a_warning() {
    let groups = "db: {command: [v1], data: [tables]}";
    let mut world = running(groups);
    assert_matches!(apply(&mut world, "", false).as_deref(), Ok([DataRisk::Orphaned { .. }]));
    world.pass(MINUTE);
    assert_matches!(apply(&mut world, groups, false).as_deref(), Ok([DataRisk::Inherited { .. }]));
}

#[test]
fn a_placement_that_cannot_move_data_gets_a_warning() {
    let mut world = running("db: {command: [v1], data: [tables]}");
    let risks = apply(&mut world, "db: {command: [v1], data: [tables], placement: {nodes: [n3]}}", false);
    assert_matches!(risks.as_deref(), Ok([DataRisk::Stays { .. }]), "{risks:?}");
}

#[test]
fn a_container_must_find_its_data_at_the_same_path() {
    let groups =
        |volume: &str| format!("db: {{provider: docker, image: 'db:1', command: [v1], volumes: ['{volume}']}}");
    for (volume, is_refused) in [
        ("./data/pg:/var/pg/", false),
        ("./data:/var", false),
        ("./data:/var/pg", true),
        ("./data/pg:/var/other", true),
    ] {
        let mut world = running(&groups("./data/pg:/var/pg"));
        assert_eq!(apply(&mut world, &groups(volume), false).is_err(), is_refused, "{volume}");
    }
    let (mut world, lone) = (running(""), groups("./shop.db:/app/shop.db"));
    assert!(apply(&mut world, &lone, false).is_err(), "a new one is refused");
    apply(&mut world, &lone, true).expect("confirmed");
    let risks = apply(&mut world, &lone.replace("v1", "v2"), false);
    assert_matches!(risks.as_deref(), Ok([DataRisk::LoneDatabase { .. }]), "{risks:?}");
}

#[test]
fn a_new_split_is_refused_unless_it_is_intended() {
    for (groups, is_refused) in [
        ("web: {command: [v1], size: 2, data: [shop.db]}", true),
        ("web: {command: [v1], size: 2, data: ['${SLOT}/shop.db']}", false),
        ("web: {command: [v1], size: 2, data: [shop.db], placement: {nodes: [n1]}}", false),
        ("web: {command: [v1], data: [uploads]}, worker: {command: [v1], data: [uploads]}", true),
        ("db: {command: [v1], size: 3, data: [tables]}", false),
    ] {
        assert_eq!(apply(&mut running(""), groups, false).is_err(), is_refused, "{groups}");
    }
}

#[test]
fn only_a_replaced_location_gets_a_successor() {
    for (paths, successor) in [("copy", Some("/srv/copy")), ("pg/tables, added", None), ("pg", None)] {
        let mut world = running("db: {command: [v1], data: [pg/tables]}");
        apply(&mut world, &format!("db: {{command: [v2], data: [{paths}]}}"), true).expect(paths);
        world.pass(MINUTE);
        let old = world.view.data[&id("db-0")].current("/srv/pg/tables").expect("it stays recorded");
        assert_eq!(old.successor.as_deref(), successor, "{paths}");
    }
}

#[test]
fn missing_data_does_not_fail_a_version_on_trial() {
    let mut world = running("db: {command: [v1], data: [tables]}");
    apply(&mut world, "db: {command: [v2], data: [tables]}", false).expect("an update");
    world.pass(MINUTE / 4);
    world.refused.insert("v2".to_owned(), observed::WorldErrorKind::WrongData);
    world.kill(&id("db-0"));
    world.pass(5 * MINUTE);
    assert!((5..25).contains(&world.told(EventKind::StartFailed).len()), "the attempts back off");
    assert!(world.view.conditions.is_empty());

    world.refused.clear();
    world.pass(2 * MINUTE);
    assert_eq!(world.told(EventKind::RolledBack), Vec::<String>::new());
    assert!(world.view.is_healthy(&id("db-0")));
}

#[test]
fn state_behind_several_instances_gets_a_warning() {
    for (groups, warnings) in [
        ("web: {command: [v1], size: 2, domain: a.test, data: [uploads]}", 1),
        ("web: {command: [v1], size: 2, data: [shop.sqlite3]}", 1),
        ("web: {command: [v1], size: 2, domain: a.test, data: ['up/${SLOT}'], placement: {nodes: [n1]}}", 1),
        ("web: {command: [v1], data: [uploads]}, worker: {command: [v1], data: [uploads]}", 2),
        ("web: {command: [v1], size: 2, domain: a.test, data: [uploads], placement: {nodes: [n1]}}", 0),
        ("web: {command: [v1], domain: a.test, data: [uploads]}", 0),
        ("db: {command: [v1], size: 3, data: ['db/${SLOT}']}", 0),
    ] {
        assert_eq!(apply(&mut running(""), groups, true).expect(groups).len(), warnings, "{groups}");
    }
}

#[test]
fn a_database_gets_time_to_initialise_and_to_recover() {
    let mut world = World::web(json!({"size": 1, "data": ["tables"]}));
    world.sick.insert(id("web-0"));
    world.pass(4 * MINUTE);
    assert_eq!(world.told(EventKind::Held), Vec::<String>::new());
    world.sick.clear();
    world.pass(MINUTE);
    assert_eq!(world.serving(), ["web-0 1 v1 :20000"]);

    world.sick.insert(id("web-0"));
    world.kill(&id("web-0"));
    world.pass(50 * MINUTE);
    world.sick.clear();
    world.pass(MINUTE);
    assert_eq!(world.serving(), ["web-0 2 v1 :20000"]);
}

#[test]
fn a_database_gets_time_to_stop_unless_its_spec_sets_one() {
    for (keys, seconds) in [
        ("data: [tables]", 60),
        ("data: [tables], stop: {signal: INT}", 60),
        ("data: [tables], stop: {grace: 10s}", 10),
        ("data: [tables], stop: {grace: 3s}", 3),
        ("size: 1", 10),
    ] {
        let mut world = running(&format!("db: {{command: [v1], {keys}}}"));
        world.halt();
        world.round(|_| Fate::Done);
        let Action::Stop { grace, .. } = world.plan().actions[0].action else { panic!("a stop") };
        assert_eq!(grace.as_secs(), seconds, "{keys}");
    }
}

#[test]
fn a_migration_waits_for_a_quorum_of_replicas() {
    for (lost, runs) in [(&["n3"][..], true), (&["n2", "n3"], false)] {
        let mut world = World::web(json!({"data": ["tables"]}));
        world.nodes(3);
        world.pass(MINUTE);
        lost.iter().for_each(|node| world.lose(node));
        world.pass(MINUTE);
        world.group("migrate", json!({"service": null, "once": true, "size": 0, "after": ["group/web"]}));
        world.pass(MINUTE);
        assert_eq!(world.processes.contains_key(&id("migrate-0")), runs, "{lost:?}");
    }
}

#[test]
fn a_stopped_group_that_gets_data_is_asked_for_its_node() {
    for (size, placement, expected) in
        [(0, "{}", vec![DataRisk::UnknownNode]), (0, "{nodes: [n2]}", Vec::new()), (1, "{}", Vec::new())]
    {
        let mut world = running(&format!("db: {{command: [v1], size: {size}}}"));
        let with_data = format!("db: {{command: [v1], data: [pg], placement: {placement}}}");
        assert_eq!(apply(&mut world, &with_data, false).expect("it only warns"), expected, "{size} {placement}");
    }
}
