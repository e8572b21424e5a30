//! The schedule, the backups that stay, and the phases of a restore.

use crate::apply::{self, OrderError};
use crate::reconcile::Command;
use regrow_backup_planner::restore::{
    MoveRequest, MoveSource, RestoreProgress, RestoreRequest, RestoreWork, next_work,
};
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::*;
use regrow_model::backup::{
    BackupContent, BackupPlace, BackupStep, DataBackup, DatabaseEngine, Integrity, ListedBackup, RestorePhase,
    Verification,
};
use regrow_model::desired::NodeGoal;
use regrow_model::event::EventKind;
use regrow_model::key::Record;
use regrow_model::observed::{self, Phase};
use regrow_model::{Action, Name, Standing, Time};
use regrow_scheduler::data_slot::{BackupChoice, DataSlot, DataSource};
use regrow_scheduler::node_goal;
use regrow_scheduler::world::{Fate, World, id, name};
use std::time::Duration;

pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const DB: &str = "db: {command: [v1], data: [tables]}";
const RENAMED: &str = "store: {command: [v1], data: [tables]}";

pub(super) fn command(world: &mut World, command: Command) -> Result<(), OrderError> {
    let cause = world.cause();
    let (_, recorded) = command.work_out(&world.view, &cause, world.now)?;
    world.commit(recorded);
    Ok(())
}

pub(super) fn request(world: &mut World, request: Request) -> Result<(), OrderError> {
    command(world, Command::Backup(Box::new(request)))
}

pub(super) fn apply(world: &mut World, sections: &str, groups: &str) {
    let files = [("regrow.yaml".to_owned(), format!("cluster: shop\n{sections}\ngroups: {{{groups}}}"))];
    let resolved = apply::resolve("/srv", &files, &Default::default()).expect("a valid spec");
    let confirmed = regrow_plan::Resolved { drop_protection: true, ..resolved };
    command(world, Command::Apply(Box::new(confirmed))).expect("it is applied");
    world.pass(MINUTE);
}

pub(super) fn running(nodes: usize, sections: &str, groups: &str) -> World {
    let mut world = World::new();
    world.nodes(nodes);
    for (node, record) in world.view.nodes.clone() {
        let http = Some(format!("https://{node}:8500"));
        world.put(Record::Node(node, Box::new(observed::Node { http, ..(*record).clone() })));
    }
    apply(&mut world, sections, groups);
    world
}

pub(super) fn home(world: &World, slot: &str) -> Name {
    world.view.data[&id(slot)].node.clone()
}

pub(super) fn due(world: &World) -> Vec<DueStep> {
    schedule::plan(&world.view, world.now).due
}

/// Does all that is due. Each location has so many files, and each test restore has this result.
pub(super) fn work(world: &mut World, files: u64, integrity: Integrity) {
    while let Some(due) = due(world).pop() {
        let result = match &due.work {
            StepDetails::Take { .. } => StepResult::Taken {
                repository: due.repository.clone(),
                backup: backup(world, &due.slot, files),
                problem: None,
            },
            StepDetails::Verify(backup) => StepResult::Verified {
                backup: backup.id.clone(),
                verification: Verification { at: world.now, integrity },
                problem: (integrity != Integrity::Intact).then(|| "it is damaged".to_owned()),
            },
            StepDetails::Prune(expired) => StepResult::Pruned(expired.clone()),
        };
        let is_damaged = matches!(&result, StepResult::Verified { problem: Some(_), .. });
        let step = due.work.step();
        let report = StepReport { instance: due.slot.id, app: None, step, request: due.request, result };
        request(world, Request::Report(report)).expect("it is recorded");
        if is_damaged {
            return;
        }
    }
}

pub(super) fn backup(world: &World, slot: &DataSlot, files: u64) -> DataBackup {
    let content = |source: &DataSource| BackupContent {
        path: source.path.clone(),
        files,
        bytes: files * 100,
        user: None,
        dumps: Vec::new(),
        left_out: Vec::new(),
    };
    DataBackup {
        id: format!("{:08x}{:056x}", world.view.revision.0, 0),
        at: world.now,
        node: slot.node.clone(),
        contents: slot.sources.iter().map(|source| (source.location.clone(), content(source))).collect(),
        changed_meanwhile: false,
        copied_database: None,
        is_manual: false,
        precedes_loss: Default::default(),
        verification: None,
    }
}

fn has_problem(world: &World) -> bool {
    problems(&world.view, world.now).iter().any(|problem| problem.object.to_string() == "group/db")
}

fn hours(world: &mut World, count: usize, files: u64) {
    for _ in 0..count {
        world.now = world.now.after(HOUR);
        work(world, files, Integrity::Intact);
    }
}

fn backups(world: &World) -> Vec<ListedBackup> {
    listing(&world.view, &Selection::default(), world.now).backups
}

pub(super) fn of_group(group: &str) -> RestoreRequest {
    RestoreRequest { selection: Selection { app: None, group: Some(name(group)) }, ..RestoreRequest::default() }
}

pub(super) fn advance(world: &mut World, progress: RestoreProgress) {
    let (name, restore) = world.view.restores.first_key_value().expect("a restore");
    request(world, Request::Advance(name.clone(), restore.cause.clone(), progress)).expect("it is recorded");
}

fn next(world: &World) -> Option<RestoreWork> {
    next_work(&world.view, world.view.restores.values().next().expect("a restore"))
}

pub(super) fn runs(world: &World, slot: &str) -> bool {
    world.view.instances.get(&id(slot)).is_some_and(|instance| instance.phase != Phase::Exited)
}

#[test]
fn backups_are_on_unless_the_section_or_the_key_turns_them_off() {
    for (sections, key, expected) in [
        ("", "", 1),
        ("backups: {enabled: false}", "backup: true,", 1),
        ("backups: {}", "", 1),
        ("backups: {}", "backup: false,", 0),
        ("backups: {enabled: false}", "", 0),
    ] {
        let mut world = running(3, sections, &format!("db: {{{key} command: [v1], data: [tables]}}"));
        assert!(due(&world).is_empty(), "new data waits");
        hours(&mut world, 1, 10);
        assert_eq!(backups(&world).len(), expected, "{sections} {key}");
    }
}

#[test]
fn backups_stay_on_one_other_node_until_it_fails_or_there_is_a_target() {
    let mut world = running(3, "backups: {}", DB);
    hours(&mut world, 3, 10);
    let BackupPlace::Node(first) = backups(&world)[0].repository.place.clone() else { panic!("on a node") };
    assert_ne!(first, home(&world, "db-0"));
    assert!(backups(&world).iter().all(|listed| listed.repository.place == BackupPlace::Node(first.clone())));

    world.lose(first.as_str());
    world.pass(MINUTE);
    work(&mut world, 10, Integrity::Intact);
    let second = backups(&world)[3].repository.place.to_string();
    assert!(second != first.as_str() && second != home(&world, "db-0").as_str(), "{second}");

    apply(&mut world, "backups: {to: 's3://bucket/prod'}", DB);
    assert_eq!(due(&world)[0].repository.place, BackupPlace::Offsite("s3://bucket/prod".into()), "at once");
}

#[test]
fn a_year_keeps_a_bounded_list_with_the_last_backup_before_a_loss() {
    let mut world = running(1, "backups: {}", DB);
    hours(&mut world, 30, 10);
    let last_good = backups(&world).pop().expect("a backup").backup.id;
    hours(&mut world, 24 * 365, 0);
    let kept = backups(&world);
    assert!((24..=24 + 14 + 6 + 2).contains(&kept.len()), "{}", kept.len());
    assert_eq!(kept[0].backup.id, last_good);
    let repository = &world.view.data_backups[&id("db-0")].repositories[0];
    assert!(repository.expired.len() <= 24, "the others are pruned");
}

#[test]
fn a_damaged_backup_is_an_incident_and_the_next_one_shares_nothing_with_it() {
    let mut world = running(1, "backups: {verify_every: 1h}", DB);
    hours(&mut world, 1, 10);
    world.now = world.now.after(HOUR);
    work(&mut world, 10, Integrity::Damaged);
    assert!(has_problem(&world));
    assert_eq!(world.told(EventKind::BackupFailed).len(), 1);
    let damaged = backups(&world).pop().expect("a backup").backup;
    assert_eq!(damaged.integrity(), Some(Integrity::Damaged));
    let plan = restore::plan(&world.view, &of_group("db")).expect("an earlier one is left");
    assert_ne!(plan.parts[0].backup, damaged.id);

    let step = due(&world).remove(0);
    assert_eq!((step.repository.name.as_str(), step.work), ("db-0.2", StepDetails::Take { parent: None }));
    hours(&mut world, 1, 10);
    assert!(!has_problem(&world));
}

#[test]
fn a_late_backup_is_reported_once() {
    let mut world = running(1, "backups: {}", DB);
    hours(&mut world, 1, 10);
    assert!(schedule::plan(&world.view, world.now.after(HOUR * 2)).overdue.is_empty());
    world.now = world.now.after(HOUR * 3);
    let (slot, reason) = schedule::plan(&world.view, world.now).overdue.remove(0);
    assert_eq!(reason, "there was none for 3h, but one is due every 1h");
    let step = BackupStep::Take;
    let report = StepReport { instance: slot.id, app: None, step, request: None, result: StepResult::Failed(reason) };
    request(&mut world, Request::Report(report)).expect("it is recorded");
    assert!(schedule::plan(&world.view, world.now).overdue.is_empty());
    assert!(has_problem(&world));
}

#[test]
fn a_restore_replaces_data_only_while_all_its_users_are_stopped() {
    let mut world = running(1, "backups: {}", &format!("{DB}, report: {{command: [v1], data: [tables/daily]}}"));
    hours(&mut world, 2, 10);
    let first = backups(&world).remove(0).backup;
    let at = BackupChoice::At(first.at.after(MINUTE));
    request(&mut world, Request::Restore(RestoreRequest { backup: at, ..of_group("db") })).expect("it starts");
    assert_eq!(world.view.restores[&name("db")].parts[0].backup, first.id);
    assert!(request(&mut world, Request::Restore(of_group("report"))).is_err(), "it has the same data");
    world.pass(HOUR);
    assert!(due(&world).is_empty());
    assert!(runs(&world, "db-0") && runs(&world, "report-0"));
    assert_eq!(next(&world), Some(RestoreWork::Fetch));

    advance(&mut world, RestoreProgress::Fetched);
    for _ in 0..10 {
        world.round(|planned| if matches!(planned.action, Action::Stop { .. }) { Fate::Left } else { Fate::Done });
        assert_eq!(next(&world), None);
    }
    world.pass(MINUTE);
    assert_eq!(next(&world), Some(RestoreWork::Record(RestoreProgress::Stopped)));
    advance(&mut world, RestoreProgress::Stopped);
    advance(&mut world, RestoreProgress::Failed("the disk is read-only".into()));
    advance(&mut world, RestoreProgress::Fetched);
    world.pass(HOUR);
    assert!(!runs(&world, "db-0") && !runs(&world, "report-0"));
    assert_eq!(next(&world), Some(RestoreWork::Replace));

    world.pause(None);
    advance(&mut world, RestoreProgress::Replaced);
    world.pass(MINUTE);
    assert!(runs(&world, "db-0") && runs(&world, "report-0"));
}

#[test]
fn a_restore_that_cannot_fetch_or_whose_plan_has_changed_stops_nothing() {
    let mut world = running(1, "backups: {}", DB);
    assert_eq!(restore::plan(&world.view, &of_group("db")), Err(BackupError::NoBackup));
    hours(&mut world, 1, 10);
    let before_all = RestoreRequest { backup: BackupChoice::At(Time(1)), ..of_group("db") };
    assert_eq!(restore::plan(&world.view, &before_all), Err(BackupError::NoBackup));
    let shown = restore::plan(&world.view, &of_group("db")).expect("a plan").id();
    hours(&mut world, 1, 1);
    let confirmed = RestoreRequest { confirmed: Some(shown), ..of_group("db") };
    assert_eq!(request(&mut world, Request::Restore(confirmed)), Err(BackupError::PlanChanged.into()));
    let warnings = restore::plan(&world.view, &of_group("db")).expect("a plan").warnings;
    assert!(warnings[0].contains("less than half of /srv/tables"), "{warnings:?}");

    let incarnation = world.view.instances[&id("db-0")].incarnation;
    request(&mut world, Request::Restore(of_group("db"))).expect("it starts");
    advance(&mut world, RestoreProgress::Failed("it is damaged".into()));
    world.pass(MINUTE);
    assert_eq!(world.view.restores[&name("db")].phase, RestorePhase::Failed);
    assert!(runs(&world, "db-0"));
    assert_eq!(world.view.instances[&id("db-0")].incarnation, incarnation);
}

#[test]
fn only_the_slot_of_a_lost_node_is_restored_and_never_onto_the_data_of_another() {
    let mut world =
        running(4, "backups: {to: /mnt/b}", "db: {command: [v1], size: 2, data: [tables], placement: {spread: node}}");
    hours(&mut world, 1, 10);
    let lost_only = RestoreRequest { lost: true, ..of_group("db") };
    assert_eq!(restore::plan(&world.view, &lost_only), Err(BackupError::NothingLost));
    let lost = home(&world, "db-0");
    world.lose(lost.as_str());
    let held = world.pass(MINUTE).held;
    assert!(held[0].why.contains("`regrow backup restore --group db --lost`"), "{held:?}");
    let onto_other = RestoreRequest { node: Some(home(&world, "db-1")), ..lost_only.clone() };
    assert_eq!(restore::plan(&world.view, &onto_other), Err(BackupError::NoNode(id("db-0"))));

    let neighbour = world.view.instances[&id("db-1")].incarnation;
    request(&mut world, Request::Restore(lost_only)).expect("it starts");
    for progress in [RestoreProgress::Fetched, RestoreProgress::Stopped, RestoreProgress::Replaced] {
        advance(&mut world, progress);
        world.pass(MINUTE);
    }
    assert!(world.view.is_healthy(&id("db-0")));
    assert!(![lost, home(&world, "db-1")].contains(&home(&world, "db-0")));
    assert_eq!(world.view.instances[&id("db-1")].incarnation, neighbour);
}

#[test]
fn shared_and_nested_data_is_backed_up_once_and_restored_for_each_of_its_groups() {
    let groups = "a: {command: [v1], data: [store/sub, own]}, b: {command: [v1], data: [store]}, c: {command: [v1], data: [store]}";
    // At first only the inner folder has backups of its own.
    let mut world = running(1, "backups: {}", &groups.replace("data: [store]", "data: [store], backup: false"));
    hours(&mut world, 1, 10);
    apply(&mut world, "backups: {}", groups);
    hours(&mut world, 1, 10);
    for (group, expected) in [("a", "/srv/own /srv/store"), ("b", "/srv/store"), ("c", "/srv/store")] {
        let plan = restore::plan(&world.view, &of_group(group)).expect(group);
        let locations = plan.parts.iter().flat_map(|part| part.contents.keys().map(String::as_str));
        assert_eq!(Vec::from_iter(locations).join(" "), expected, "{group}");
        assert_eq!(plan.instances.len(), 3, "{group}");
        assert!(!listing(&world.view, &of_group(group).selection, world.now).backups.is_empty(), "{group}");
    }

    apply(&mut world, "backups: {}", &groups.replace("data: [store]", "data: [store], backup: false"));
    hours(&mut world, 1, 10);
    let plan = restore::plan(&world.view, &of_group("a")).expect("both have backups");
    assert!(plan.parts.iter().all(|part| !part.contents.contains_key("/srv/store/sub")), "{plan:?}");
}

#[test]
fn a_backup_stops_one_replica_at_a_time_and_none_in_a_paused_cluster() {
    let mut world = running(2, "backups: {}", "db: {command: [v1], size: 2, data: ['tables/${SLOT}'], backup: stop}");
    world.now = world.now.after(HOUR);
    let stop = |world: &World, index: usize| {
        let slot = due(world).remove(index).slot;
        Request::Stop(slot.id.clone(), method::BackupMethod::of(&world.view, &slot).stops)
    };
    let first = stop(&world, 0);
    let second = stop(&world, 1);
    request(&mut world, first).expect("both are healthy");
    let refusal = Err(BackupError::Unhealthy(id("db-0")).into());
    assert_eq!(request(&mut world, second.clone()), refusal);
    world.pass(MINUTE);
    assert!(!runs(&world, "db-0") && runs(&world, "db-1"));

    request(&mut world, Request::Resume(id("db-0"))).expect("it is recorded");
    assert_eq!(request(&mut world, second.clone()), refusal);
    world.pass(MINUTE);
    assert!(world.view.is_healthy(&id("db-0")));
    world.pause(None);
    assert_eq!(request(&mut world, second), Err(BackupError::Paused.into()));
}

#[test]
fn copies_of_a_running_database_do_not_push_out_its_dumps() {
    let mut world = running(1, "backups: {keep: {last: 1, hourly: 1, daily: 0, monthly: 0}}", DB);
    hours(&mut world, 2, 10);
    let dumped = backups(&world).pop().expect("a backup").backup.id;
    for _ in 0..3 {
        world.now = world.now.after(HOUR);
        let due = due(&world).remove(0);
        let copy = DataBackup { copied_database: Some(DatabaseEngine::Postgres), ..backup(&world, &due.slot, 10) };
        let result = StepResult::Taken { repository: due.repository, backup: copy, problem: Some("no dump".into()) };
        let report = StepReport { instance: due.slot.id, app: None, step: BackupStep::Take, request: None, result };
        request(&mut world, Request::Report(report)).expect("it is recorded");
    }
    assert!(has_problem(&world));
    let warnings = restore::plan(&world.view, &of_group("db")).expect("a plan").warnings;
    assert!(warnings[0].ends_with(&format!("`--backup {}` has no such risk", &dumped[..8])), "{warnings:?}");
}

#[test]
fn a_first_pass_cannot_have_a_backup_deleted() {
    let mut world = running(1, "backups: {}", DB);
    hours(&mut world, 1, 10);
    let ListedBackup { instance, repository, backup } = backups(&world).remove(0);
    for id in [backup.id, "temporary".to_owned()] {
        let snapshot = TemporarySnapshot { instance: instance.clone(), app: None, repository: repository.clone(), id };
        request(&mut world, Request::Expire(snapshot)).expect("it is recorded");
    }
    assert_eq!(world.view.data_backups[&instance].repositories[0].expired, ["temporary"]);
}

#[test]
fn a_reported_location_cannot_lead_out_of_the_data() {
    let mut world = running(1, "backups: {}", DB);
    let mut data = observed::Data::clone(&world.view.data[&id("db-0")]);
    data.datasets[0].location = "/srv/tables/../../etc".to_owned();
    world.put(Record::Data(id("db-0"), data));
    hours(&mut world, 1, 10);
    assert!(backups(&world).is_empty());
}

fn move_of(slot: &str, to: Option<Name>) -> MoveRequest {
    MoveRequest { source: MoveSource::Instance(id(slot)), to, confirmed: None }
}

fn caught_up(world: &World) -> RestoreProgress {
    RestoreProgress::CaughtUp(world.view.restores.values().next().expect("a move").parts.clone())
}

#[test]
fn a_move_takes_all_users_of_the_data_along_and_starts_them_only_on_the_last_copy() {
    let on_one = "db: {command: [v1], data: [tables]}, report: {command: [v1], data: [tables/daily, reports]}";
    let mut world = running(2, "", &on_one.replace("[v1],", "[v1], placement: {nodes: [n1, n9]},"));
    let refusal = restore::plan_move(&world.view, &move_of("db-0", None)).expect_err("it may not use n2");
    assert_eq!(refusal.to_string(), "no node can take the data of db-0: n2 is outside the `placement` of db");
    apply(&mut world, "", &on_one.replace("[v1],", "[v1], placement: {nodes: [n1]},"));
    let warnings = restore::plan_move(&world.view, &move_of("db-0", None)).expect("a pin holds nothing").warnings;
    assert!(warnings[0].starts_with("the `placement` of db still names n1: name n2 there"), "{warnings:?}");

    request(&mut world, Request::Move(move_of("db-0", None))).expect("it starts");
    let copied = world.view.restores[&name("db")].parts.iter().flat_map(|part| part.contents.keys().cloned());
    assert_eq!(Vec::from_iter(copied), ["/srv/tables", "/srv/reports"]);
    assert!(request(&mut world, Request::Move(move_of("report-0", None))).is_err(), "it is moving");
    advance(&mut world, RestoreProgress::Fetched);
    let too_early = caught_up(&world);
    advance(&mut world, too_early);
    world.pass(MINUTE);
    assert_eq!(next(&world), Some(RestoreWork::CatchUp));

    advance(&mut world, RestoreProgress::Interrupted);
    world.pass(MINUTE);
    assert!(runs(&world, "db-0") && runs(&world, "report-0"));
    assert_eq!(home(&world, "db-0"), name("n1"));
    for progress in [RestoreProgress::Fetched, caught_up(&world), RestoreProgress::Replaced] {
        assert_eq!(world.view.instances[&id("db-0")].node, name("n1"));
        advance(&mut world, progress);
        world.pass(MINUTE);
    }
    for slot in [id("db-0"), id("report-0")] {
        assert!(world.view.is_healthy(&slot));
        assert_eq!(world.view.instances[&slot].node, name("n2"));
    }
}

#[test]
fn a_move_fails_if_its_source_fails_or_the_data_changes_and_never_targets_other_data() {
    let replicas = "db: {command: [v1], size: 2, data: [tables], placement: {spread: node}}";
    let world = running(2, "", replicas);
    let refusal = restore::plan_move(&world.view, &move_of("db-0", None)).expect_err("both nodes have data");
    assert!(refusal.to_string().ends_with("has the data of db-1 at the same paths"), "{refusal}");

    type Change = fn(&mut World);
    let changes: [(Change, &str); 3] = [
        (|world| world.lose(home(world, "db-0").as_str()), "has failed"),
        (|world| apply(world, "", "db: {command: [v2], data: [tables, more]}"), "/srv/more was added"),
        (|world| apply(world, "", RENAMED), "db-0 was renamed"),
    ];
    for (change, expected) in changes {
        let mut world = running(3, "", DB);
        request(&mut world, Request::Move(move_of("db-0", None))).expect("it starts");
        change(&mut world);
        advance(&mut world, RestoreProgress::Fetched);
        assert_failed(&world, expected);
    }
}

fn assert_failed(world: &World, reason: &str) {
    let restore = &world.view.restores[&name("db")];
    assert_eq!(restore.phase, RestorePhase::Failed, "{reason}");
    assert!(restore.problem.as_ref().is_some_and(|problem| problem.contains(reason)), "{restore:?}");
}

#[test]
fn a_move_that_cannot_put_its_data_in_place_starts_the_instance_where_it_was() {
    let mut world = running(2, "", DB);
    let before = home(&world, "db-0");
    request(&mut world, Request::Move(move_of("db-0", None))).expect("it starts");
    for progress in [RestoreProgress::Fetched, caught_up(&world), RestoreProgress::Failed("no response".into())] {
        advance(&mut world, progress);
        world.pass(MINUTE);
    }
    assert_failed(&world, "no response");
    assert!(runs(&world, "db-0"));
    assert_eq!(home(&world, "db-0"), before);
}

#[test]
fn a_renamed_group_waits_until_its_data_is_replaced() {
    let mut world = running(1, "backups: {}", DB);
    hours(&mut world, 1, 10);
    request(&mut world, Request::Restore(of_group("db"))).expect("it starts");
    for progress in [RestoreProgress::Fetched, RestoreProgress::Stopped] {
        advance(&mut world, progress);
        world.pass(MINUTE);
    }
    apply(&mut world, "backups: {}", RENAMED);
    assert!(!runs(&world, "store-0"));
    advance(&mut world, RestoreProgress::Replaced);
    world.pass(MINUTE);
    assert!(runs(&world, "store-0"));
}

#[test]
fn a_lost_node_that_returns_in_time_keeps_its_newer_data() {
    let mut world = running(3, "backups: {}", DB);
    hours(&mut world, 1, 10);
    let lost = home(&world, "db-0");
    let record = observed::Node::clone(&world.view.nodes[&lost]);
    world.lose(lost.as_str());
    request(&mut world, Request::Restore(RestoreRequest { lost: true, ..of_group("db") })).expect("it starts");
    world.put(Record::Node(lost.clone(), Box::new(record)));
    advance(&mut world, RestoreProgress::Fetched);
    assert_failed(&world, "responds again");
    assert_eq!(home(&world, "db-0"), lost);
}

#[test]
fn lost_data_is_restored_by_itself_only_with_the_key_and_after_its_delay() {
    let groups = "db: {command: [v1], data: [tables], restore_lost_after: 10m}";
    for (groups, is_drained, is_expected) in [(DB, false, false), (groups, true, false), (groups, false, true)] {
        let mut world = running(3, "backups: {}", groups);
        hours(&mut world, 1, 10);
        let lost = home(&world, "db-0");
        if is_drained {
            let cause = world.cause();
            let drain = node_goal::node_goal(&world.view, &lost, Some(NodeGoal::Drain), None, &cause, world.now);
            world.commit(drain.expect("it is drained"));
        }
        world.lose(lost.as_str());
        let failed = observed::Member {
            standing: Standing::Failed,
            incarnation: 1,
            address: "10.0.0.1:7946".to_owned(),
            tags: Default::default(),
            agent: true,
            worker: false,
            listing: None,
            by: name("n1"),
            why: String::new(),
            since: world.now,
            confirmed: Some(world.now),
            overruled: false,
            cause: world.cause(),
        };
        world.put(Record::Member(lost, Box::new(failed)));
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE * 9)), None);
        world.now = world.now.after(MINUTE * 10);
        let due = restore::due_restore(&world.view, world.now);
        assert_eq!(due.is_some(), is_expected, "{groups}, drained: {is_drained}");
        let Some(due) = due else { continue };

        request(&mut world, Request::Restore(due)).expect("it starts");
        assert_eq!(restore::due_restore(&world.view, world.now), None);
        advance(&mut world, RestoreProgress::Failed("no room".into()));
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE)), None);
        assert!(restore::due_restore(&world.view, world.now.after(HOUR)).is_some());
        world.pause(None);
        assert_eq!(restore::due_restore(&world.view, world.now.after(HOUR)), None);
    }
}

#[test]
fn lost_data_is_restored_after_the_removal_of_a_failed_node_but_not_after_a_stop() {
    for is_removed in [true, false] {
        let mut world = running(3, "backups: {}", "db: {command: [v1], data: [tables], restore_lost_after: 10m}");
        hours(&mut world, 1, 10);
        let lost = home(&world, "db-0");
        world.lose(lost.as_str());
        let failed = observed::Member::clone(&world.view.members[&lost]);
        world.now = world.now.after(MINUTE);
        if is_removed {
            let cause = world.cause();
            let removal = node_goal::node_goal(&world.view, &lost, Some(NodeGoal::Stop), None, &cause, world.now);
            world.commit(removal.expect("it is removed"));
        } else {
            world.put(Record::Member(lost, Box::new(observed::Member { standing: Standing::Left, ..failed })));
        }
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE * 8)), None);
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE * 9)).is_some(), is_removed);
    }
}

#[test]
fn the_archive_of_a_database_is_restored_after_a_stop_but_not_after_a_drain() {
    for (goal, is_restored) in [(None, true), (Some(NodeGoal::Drain), false)] {
        let mut world = running(3, "backups: {}", "db-archive: {command: [v1], data: [wal], restore_lost_after: 10m}");
        let database = serde_json::json!({"app": "shop", "engine": "postgres", "port": 15_000, "login": 1});
        world.put(Record::Database(name("db"), serde_json::from_value(database).expect("a valid record")));
        hours(&mut world, 1, 10);
        let stopped = home(&world, "db-archive-0");
        world.node_goal(stopped.as_str(), goal);
        world.lose(stopped.as_str());
        let left =
            observed::Member { standing: Standing::Left, ..observed::Member::clone(&world.view.members[&stopped]) };
        world.put(Record::Member(stopped, Box::new(left)));
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE * 9)), None);
        assert_eq!(restore::due_restore(&world.view, world.now.after(MINUTE * 10)).is_some(), is_restored);
    }
}

#[test]
fn a_restore_of_replicated_data_takes_all_copies_and_is_not_advised_beside_a_primary() {
    let groups = "db: {command: [v1], size: 2, data: [tables], check: /up, primary: /primary}";
    let mut world = running(2, "backups: {}", groups);
    world.primaries.insert(id("db-0"));
    world.pass(MINUTE);
    hours(&mut world, 1, 10);
    let one = RestoreRequest { backup: BackupChoice::Id(backups(&world)[0].backup.id.clone()), ..of_group("db") };
    assert!(matches!(restore::plan(&world.view, &one), Err(BackupError::ReplicaLeftOut(_))));
    let warnings = restore::plan(&world.view, &of_group("db")).expect("a plan").warnings;
    assert!(warnings.concat().contains("that becomes its primary"), "{warnings:?}");

    world.lose(home(&world, "db-1").as_str());
    assert_eq!(regrow_scheduler::data_slot::restore_hint(&world.view, &id("db-1")), None);
    world.primaries.clear();
    world.pass(MINUTE);
    assert!(regrow_scheduler::data_slot::restore_hint(&world.view, &id("db-1")).is_some());
}
