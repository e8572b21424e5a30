//! The backups of the cluster itself, and the store that new machines get.

use super::backups::{DB, HOUR, MINUTE, advance, apply, command, home, of_group, request, running, runs, work};
use crate::reconcile::Command;
use regrow_backup_planner::cluster::{ClusterStep, next_step};
use regrow_backup_planner::recovery::{self, BackupLocation, ClusterSummary};
use regrow_backup_planner::restore::{RestoreProgress, RestoreRequest};
use regrow_backup_planner::*;
use regrow_model::backup::{BackupPlace, BackupStep, DataBackup, Integrity, Verification};
use regrow_model::event::EventKind;
use regrow_model::{Key, Recorded};
use regrow_scheduler::data;
use regrow_scheduler::world::{World, id, name};

const TARGET: &str = "backups: {to: /mnt/nas}";

fn due(world: &World) -> Option<ClusterStep> {
    next_step(&world.view, &name("n1")).filter(|step| step.at <= world.now)
}

fn has_problem(world: &World) -> bool {
    let problems = crate::features::problems(&world.view, world.now);
    problems.iter().any(|problem| problem.object.kind == regrow_model::Kind::Cluster && problem.is_critical())
}

fn is_backup_due(world: &World) -> bool {
    due(world).is_some_and(|step| step.work.step() == BackupStep::Take)
}

fn finish(world: &mut World, step: ClusterStep) {
    let result = match &step.work {
        StepDetails::Take { .. } => {
            let backup = DataBackup {
                id: format!("{:064x}", world.view.revision.0),
                at: world.now,
                node: step.node.clone(),
                contents: Default::default(),
                changed_meanwhile: false,
                copied_database: None,
                is_manual: step.request.is_some(),
                precedes_loss: Default::default(),
                verification: None,
            };
            StepResult::Taken { repository: step.repository.clone(), backup, problem: None }
        }
        StepDetails::Verify(backup) => {
            let verification = Verification { at: world.now, integrity: Integrity::Intact };
            StepResult::Verified { backup: backup.id.clone(), verification, problem: None }
        }
        StepDetails::Prune(expired) => StepResult::Pruned(expired.clone()),
    };
    request(world, Request::ReportOfCluster(step, result)).expect("it is recorded");
}

fn finish_all(world: &mut World) {
    while let Some(step) = due(world) {
        finish(world, step);
    }
}

fn backed_up(groups: &str) -> World {
    let mut world = running(3, TARGET, groups);
    work(&mut world, 10, Integrity::Intact);
    world.pass(HOUR);
    work(&mut world, 10, Integrity::Intact);
    finish_all(&mut world);
    world
}

fn location(target: &str, variables: &[(&str, &str)]) -> BackupLocation {
    let environment = variables.iter().map(|(name, value)| (format!("AWS_{name}"), (*value).to_owned()));
    BackupLocation { target: target.to_owned(), environment: environment.collect() }
}

/// The world after `cluster restore` has rewritten its store, with new machines of the same names.
fn on_new_machines(world: &mut World, location: &BackupLocation) {
    let nodes = world.view.nodes.clone();
    let slots = world.view.assignments.keys().flat_map(|id| [Key::Assignment(id.clone()), Key::Instance(id.clone())]);
    let keys = Vec::from_iter(slots.chain(nodes.keys().cloned().map(Key::Node)));
    let changes = recovery::changes(world.view.clone(), keys, &ClusterSummary::of(&world.view), location, 1);
    world.commit(Recorded { changes, events: Vec::new() });
    assert!(world.view.nodes.is_empty() && world.view.assignments.is_empty());
    for (node, record) in nodes {
        world.put(regrow_model::key::Record::Node(node, Box::new((*record).clone())));
    }
    world.pass(MINUTE);
}

#[test]
fn the_cluster_is_backed_up_only_to_a_target_and_soon_after_its_data() {
    assert_eq!(next_step(&running(3, "backups: {}", DB).view, &name("n1")), None);

    let mut world = backed_up(DB);
    world.pass(MINUTE * 30);
    assert!(!is_backup_due(&world), "nothing has changed");
    request(&mut world, Request::Run(BackupStep::Verify, of_group("db").selection)).expect("it has a backup");
    work(&mut world, 10, Integrity::Intact);
    assert!(is_backup_due(&world), "a catalog has changed");
    finish_all(&mut world);

    apply(&mut world, TARGET, &format!("{DB}, web: {{command: [v1]}}"));
    assert!(is_backup_due(&world), "a group is new");
}

#[test]
fn a_requested_backup_of_the_cluster_follows_those_of_the_data() {
    let mut world = backed_up(DB);
    request(&mut world, Request::Run(BackupStep::Take, of_group("db").selection)).expect("it has data");
    assert_eq!(due(&world), None);
    work(&mut world, 10, Integrity::Intact);
    let step = due(&world).expect("at once");
    assert!(step.request.is_some() && step.revision >= world.view.data_backups[&id("db-0")].revision);
    finish(&mut world, step);
    assert!(cluster_state(&world.view).expect("it has a target").requested.is_empty());
}

#[test]
fn a_failure_is_reported_and_damage_starts_a_new_repository() {
    let mut world = backed_up(DB);
    world.pass(HOUR);
    let step = due(&world).expect("after an hour");
    let damaged = StepResult::Damaged(step.repository.clone(), "it is damaged".to_owned());
    request(&mut world, Request::ReportOfCluster(step, damaged)).expect("it is recorded");
    assert!(has_problem(&world) && !is_backup_due(&world));
    assert!(world.told(EventKind::BackupFailed)[0].contains("cannot back up its store"));

    world.pass(MINUTE * 2);
    let step = due(&world).expect("again");
    assert_eq!((step.repository.name.as_str(), &step.work), ("cluster.2", &StepDetails::Take { parent: None }));
    finish(&mut world, step);
    assert!(!has_problem(&world));
}

#[test]
fn on_new_machines_data_waits_for_its_restore_and_is_restored_once() {
    let mut world = backed_up(&format!("{DB}, web: {{command: [v1]}}"));
    let node = home(&world, "db-0");
    on_new_machines(&mut world, &location("/mnt/copy", &[]));
    assert!(runs(&world, "web-0") && !runs(&world, "db-0"));
    world.pass(HOUR * 3);
    let schedule = schedule::plan(&world.view, world.now);
    assert!(schedule.due.is_empty() && schedule.overdue.is_empty(), "there is nothing to back up");

    let missing = RestoreRequest { lost: true, ..of_group("db") };
    let plan = restore::plan(&world.view, &missing).expect("it has a backup");
    assert_eq!(
        (&plan.parts[0].node, &plan.parts[0].repository.place),
        (&node, &BackupPlace::Offsite("/mnt/copy".into()))
    );
    request(&mut world, Request::Restore(missing.clone())).expect("it starts");
    for progress in [RestoreProgress::Fetched, RestoreProgress::Stopped, RestoreProgress::Replaced] {
        assert!(!runs(&world, "db-0"));
        advance(&mut world, progress);
        world.pass(MINUTE);
    }
    assert!(runs(&world, "db-0"));
    assert_eq!(restore::plan(&world.view, &missing), Err(BackupError::NothingLost));
}

#[test]
fn data_without_an_offsite_backup_is_named_and_a_user_can_give_up_the_rest() {
    let mut world = backed_up(&format!("{DB}, cache: {{command: [v1], data: [cache], backup: false}}"));
    let data = ClusterSummary::of(&world.view).data;
    assert!(data[&id("cache-0")].backup.is_none() && data[&id("db-0")].backup.is_some());
    on_new_machines(&mut world, &location("/mnt/nas", &[]));
    assert_eq!(listing(&world.view, &Selection::default(), world.now).awaiting_restore, [of_group("db").selection]);
    command(&mut world, Command::Data(id("db-0"), data::Request::Accept)).expect("it does not run");
    world.pass(MINUTE);
    assert!(runs(&world, "db-0"));
}

#[test]
fn the_credentials_of_the_command_replace_those_for_another_server_or_login() {
    let section = "backups: {to: 's3://bucket/prod', environment: {AWS_ACCESS_KEY_ID: old}}";
    let same = [("ACCESS_KEY_ID", "old"), ("SECRET_ACCESS_KEY", "hunter2")];
    let rotated = [("ACCESS_KEY_ID", "new"), ("SECRET_ACCESS_KEY", "hunter2")];
    let elsewhere = [same[0], same[1], ("ENDPOINT_URL", "https://other.example.com")];
    for (given, is_target, is_replaced) in [
        (location("s3://bucket/prod", &same), true, false),
        (location("s3://bucket/prod", &rotated), true, true),
        (location("s3://bucket/prod", &elsewhere), false, true),
        (location("/mnt/copy", &rotated), false, false),
    ] {
        let mut world = running(3, section, DB);
        let summary = ClusterSummary::of(&world.view);
        assert_eq!(given.is_target_of(&summary), is_target);
        assert_eq!(given.new_secrets(&summary).len(), usize::from(is_replaced));
        on_new_machines(&mut world, &given);
        let stored = serde_json::json!(regrow_scheduler::data_slot::settings(&world.view).environment).to_string();
        assert_eq!(stored.contains("backups-secret-access-key"), is_replaced, "{stored}");
        assert!(!stored.contains("hunter2"));
    }
}
