//! The off-site backups of a worker.

use super::backups::{DB, HOUR, apply, backup, due, home, of_group, request, running, work};
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::*;
use regrow_model::backup::{BackupPlace, BackupStep, DataBackup, Integrity, Verification};
use regrow_model::key::Record;
use regrow_model::observed;
use regrow_scheduler::world::{World, id};

/// The slot `db-0` is on the only worker.
fn with_worker() -> World {
    let mut world = running(3, "backups: {to: /nas, keep: {last: 2, hourly: 0, daily: 0, monthly: 0}}", DB);
    let node = home(&world, "db-0");
    let record = observed::Node { worker: true, ..(*world.view.nodes[&node]).clone() };
    world.put(Record::Node(node, Box::new(record)));
    world
}

fn report(world: &mut World, step: BackupStep, result: StepResult) {
    let report = StepReport { instance: id("db-0"), app: None, step, request: None, result };
    request(world, Request::Report(report)).expect("it is recorded");
}

/// Does all that is due an hour later, and returns those steps. A snapshot in the relay is named `relayed-HOUR`.
fn next_hour(world: &mut World, hour: usize) -> Vec<DueStep> {
    world.now = world.now.after(HOUR);
    let mut done = Vec::new();
    while let Some(due) = due(world).pop() {
        let result = match &due.work {
            StepDetails::Take { .. } => {
                let Relay { instance, app, repository, .. } = due.relay.clone().expect("a relay");
                let snapshot = TemporarySnapshot { instance, app, repository, id: format!("relayed-{hour}") };
                request(world, Request::Expire(snapshot)).expect("it is recorded");
                let backup = backup(world, &due.slot, 10);
                StepResult::Taken { repository: due.repository.clone(), backup, problem: None }
            }
            StepDetails::Verify(backup) => {
                let verification = Verification { at: world.now, integrity: Integrity::Intact };
                StepResult::Verified { backup: backup.id.clone(), verification, problem: None }
            }
            StepDetails::Prune(expired) => StepResult::Pruned(expired.clone()),
        };
        report(world, due.work.step(), result);
        done.push(due);
    }
    done
}

fn is_offsite(step: &DueStep) -> bool {
    matches!(step.repository.place, BackupPlace::Offsite(_))
}

#[test]
fn a_relay_keeps_only_its_last_snapshot_and_the_target_is_still_pruned_daily() {
    let mut world = with_worker();
    let worker = home(&world, "db-0");
    next_hour(&mut world, 0);
    let mut prunes_of_target = 0;
    for hour in 1..=72 {
        let steps = next_hour(&mut world, hour);
        let previous = format!("relayed-{}", hour - 1);
        let take = steps.iter().find(|step| step.work.step() == BackupStep::Take).expect("a backup");
        assert!(is_offsite(take));
        assert_eq!(take.relay.as_ref().and_then(|relay| relay.parent.as_ref()), Some(&previous));
        assert!(steps.iter().any(|step| step.work == StepDetails::Prune(vec![previous.clone()])), "{steps:?}");
        assert!(steps.iter().all(|step| (*step.node() == worker) == (step == take)));
        prunes_of_target +=
            steps.iter().filter(|step| is_offsite(step) && matches!(step.work, StepDetails::Prune(_))).count();
    }
    assert_eq!(prunes_of_target, 3);
}

#[test]
fn a_damaged_relay_is_replaced_and_the_backups_stay_usable() {
    let mut world = with_worker();
    let worker = home(&world, "db-0");
    let first = next_hour(&mut world, 0).remove(0).relay.expect("a relay");
    report(&mut world, BackupStep::Take, StepResult::Damaged(first.repository, "it is damaged".to_owned()));

    let plan = restore::plan(&world.view, &of_group("db")).expect("a plan");
    assert_eq!(plan.parts[0].node, worker);
    assert_eq!(plan.warnings, Vec::<String>::new());
    let second = Relay::for_restore(&world.view, &plan.parts[0]).expect("a relay");
    assert_eq!(second.repository.name, "db-0.2");
    assert_eq!(second.parent, None);
}

#[test]
fn a_worker_cannot_report_an_earlier_backup_as_a_new_one() {
    let mut world = with_worker();
    for hour in 0..2 {
        next_hour(&mut world, hour);
    }
    let before = world.view.data_backups[&id("db-0")].repositories.clone();
    let oldest = listing(&world.view, &Selection::default(), world.now).backups.remove(0);
    let backup = DataBackup { at: world.now.after(HOUR), ..oldest.backup };
    report(&mut world, BackupStep::Take, StepResult::Taken { repository: oldest.repository, backup, problem: None });

    let after = &world.view.data_backups[&id("db-0")];
    assert_eq!(after.repositories, before);
    assert!(after.failures[&BackupStep::Take].reason.contains("an earlier snapshot"));
}

#[test]
fn the_backups_from_before_the_target_expire_without_the_parent_in_their_repository() {
    let mut world = with_worker();
    let keep = "keep: {last: 2, hourly: 0, daily: 0, monthly: 0}";
    apply(&mut world, &format!("backups: {{{keep}}}"), DB);
    for _ in 0..2 {
        world.now = world.now.after(HOUR);
        work(&mut world, 10, Integrity::Intact);
    }
    apply(&mut world, &format!("backups: {{to: /nas, {keep}}}"), DB);
    next_hour(&mut world, 0);
    for hour in 1..4 {
        let relay = next_hour(&mut world, hour).into_iter().find_map(|step| step.relay).expect("a relay");
        assert_eq!(relay.parent, Some(format!("relayed-{}", hour - 1)));
    }
}
