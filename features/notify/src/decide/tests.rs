//! Shows what a target is sent while the planners heal a cluster. The ledger goes through JSON after every round, as it
//! does when the leader changes.

use super::ledger::INCIDENTS_MAX;
use super::*;
use regrow_control::doctor::resources::Capacity;
use regrow_control::job::RunRequest;
use regrow_control::job::order::order;
use regrow_model::event::{Draft, EventKind};
use regrow_model::run::{Recap, Run, RunResult, State};
use regrow_model::spec::{NotifyTarget, Topic};
use regrow_model::{CauseId, Digest, EventId, Recorded, RunId, Time};
use regrow_scheduler::world::{World, id, name};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

struct Scene {
    world: World,
    target: NotifyTarget,
    ledger: Ledger,
    readings: Readings,
    silences: Silences,
    response: Result<MessageId, SendError>,
    attempts: Vec<Delivery>,
}

fn slack(channel: &str) -> Value {
    json!({"slack": {"token": {"env": "T"}, "channel": channel}, "resolve_after": "1m"})
}

fn teams(on: Value) -> Value {
    json!({"teams": {"url": {"env": "U"}}, "resolve_after": "1m", "on": on})
}

impl Scene {
    /// A group `web` on three nodes, which had a failure before the target was added.
    fn new(target: Value) -> Scene {
        let mut world = World::web(json!({"size": 6, "placement": {"nodes": ["n1", "n2", "n3"]}}));
        world.nodes(3);
        world.job("backup", json!({"exec": {"command": ["true"]}}));
        world.settle();
        world.kill(&id("web-0"));
        world.pass(120 * SECOND);
        let (target, ledger) = (serde_json::from_value(target).expect("a target"), Ledger::new(world.now));
        world.pass(SECOND);
        Scene {
            world,
            target,
            ledger,
            readings: Readings::default(),
            silences: Silences::default(),
            response: Ok(MessageId::default()),
            attempts: Vec::new(),
        }
    }

    fn pass(&mut self, seconds: u32) {
        let cluster = &name("shop");
        for _ in 0..seconds {
            let held = &self.world.pass(SECOND).held;
            let World { view, events, now, .. } = &self.world;
            self.ledger.observe(
                &self.target,
                &ClusterState { cluster, view, held, events, readings: &self.readings, now: *now },
            );
            self.ledger.silence(&self.silences, *now);
            if let Some(delivery) = self.ledger.prepare(&name("ops"), &self.target, cluster, *now) {
                self.attempts.push(delivery);
                self.ledger.settle(self.response.clone(), *now);
            }
            self.ledger = serde_json::from_value(json!(self.ledger)).expect("it reads back");
        }
    }

    fn event(&mut self, kind: EventKind, object: &str, cause: &CauseId) {
        let events = vec![Draft::new(kind, object.parse().expect("an object"), "why", cause)];
        self.world.commit(Recorded { changes: Vec::new(), events });
    }

    fn run_ends(&mut self, state: State) {
        let now = self.world.now;
        let order = order(&self.world.view, &name("backup"), &RunRequest::default(), "ann", now).expect("an order");
        self.readings.add_run(&Run { state, ended: Some(now), ..Run::waiting(RunId::new(now, 0), order, now, now) });
    }

    /// A run with a parameter, on some hosts. It fails if it does so on any of them.
    fn run_on(&mut self, by: &str, database: &str, hosts: &[(&str, u32)]) {
        let now = self.world.now;
        let mut order = order(&self.world.view, &name("backup"), &RunRequest::default(), by, now).expect("an order");
        order.answers.insert("database".to_owned(), database.into());
        let mut result = RunResult::default();
        for &(host, failures) in hosts {
            order.hosts.push(host.to_owned());
            result.recap.insert(host.to_owned(), Recap { failures, ..Recap::default() });
        }
        let state = if result.failed_hosts().count() > 0 { State::Failed } else { State::Succeeded };
        let run = Run::waiting(RunId::new(now, 0), order, now, now);
        self.readings.add_run(&Run { state, ended: Some(now), result: Some(result), ..run });
        self.pass(70);
    }

    fn silence(&mut self, object: &str, seconds: u32) {
        let (object, now) = (object.parse().expect("an object"), self.world.now);
        let silence = Silence { object, until: now.after(seconds * SECOND), by: "ann".into(), reason: String::new() };
        self.silences.add(silence, now).expect("it is within the limits");
    }

    fn posts(&self) -> Vec<&str> {
        self.attempts.iter().filter(|it| it.operation == Operation::Post).map(|it| it.notice.title.as_str()).collect()
    }

    fn open(&self) -> Vec<Topic> {
        self.ledger.open_incidents(&name("shop")).iter().map(|notice| notice.topic).collect()
    }
}

#[test]
fn history_and_planned_changes_are_not_reported() {
    let mut scene = Scene::new(slack("#ops"));
    scene.world.group("web", json!({"command": ["v2"]}));
    scene.pass(400);
    assert_eq!(scene.attempts, []);
}

#[test]
fn an_outage_without_a_failure_is_reported_until_it_ends() {
    let mut scene = Scene::new(slack("#ops"));
    let size = |scene: &mut Scene, size| scene.world.group("web", json!({"size": size}));
    size(&mut scene, 0);
    scene.pass(100);
    assert_eq!(scene.open(), [], "nothing is wanted");
    // A check that never passes is no event.
    scene.world.broken.insert("v1".into());
    size(&mut scene, 2);
    scene.pass(25);
    assert_eq!(scene.open(), [], "it may still be starting");
    scene.pass(10);
    assert_eq!(scene.posts(), ["[shop] group/web has failed"]);
    scene.pass(300);
    assert_eq!(scene.open(), [Topic::Failed]);
    scene.world.broken.clear();
    scene.pass(200);
    assert_eq!((scene.open(), scene.posts().len()), (vec![], 1));
}

#[test]
fn a_critical_problem_opens_an_incident_and_a_warning_keeps_it_open() {
    use regrow_model::condition::Condition;
    let mut scene = Scene::new(slack("#ops"));
    let report =
        |scene: &mut Scene, condition| scene.world.put(regrow_model::key::Record::Condition(name("n2"), condition));
    let warning = Condition { address: Some("the address is gone".to_owned()), ..Condition::default() };
    report(&mut scene, warning.clone());
    scene.pass(100);
    assert_eq!(scene.open(), []);

    report(&mut scene, Condition { disk: Some("a program has printed hunter2".to_owned()), ..Condition::default() });
    scene.pass(40);
    assert_eq!(scene.open(), []);
    scene.pass(10);
    assert_eq!(scene.posts(), ["[shop] node/n2 has failed"]);
    assert_eq!(scene.attempts[0].notice.summary, "Node n2 is sick: see `regrow explain node/n2`");

    report(&mut scene, warning);
    scene.pass(100);
    assert_eq!(scene.open(), [Topic::Failed]);
    report(&mut scene, Condition::default());
    scene.pass(100);
    assert_eq!((scene.open(), scene.posts().len()), (vec![], 1));
}

#[test]
fn healthy_instances_without_a_primary_are_an_outage() {
    let mut scene = Scene::new(slack("#ops"));
    scene.world.service("web", json!({"checks": [{"http": "/"}], "primary": {"http": "/primary"}}));
    scene.pass(300);
    assert_eq!(scene.open(), [Topic::Failed]);
    scene.world.primaries.insert("web-1".parse().expect("an instance"));
    scene.pass(200);
    assert_eq!(scene.open(), []);
}

#[test]
fn a_crash_loop_is_one_message_with_few_replies() {
    let mut scene = Scene::new(slack("#ops"));
    scene.world.crashing.insert("v1".into());
    scene.pass(200);
    assert_eq!(scene.open(), [Topic::Failed]);
    scene.world.crashing.clear();
    scene.pass(400);
    assert_eq!(scene.posts(), ["[shop] group/web has failed"]);
    let last = &scene.attempts.iter().rfind(|it| matches!(it.operation, Operation::Edit(_))).expect("an edit").notice;
    assert!(last.resolved.is_some() && last.events > 100, "{last:?}");
    assert!(scene.attempts.len() < 20, "{}", scene.attempts.len());
    assert_eq!(scene.ledger.incidents, []);
}

#[test]
fn a_target_that_cannot_edit_hears_of_flapping_at_its_start_and_end() {
    for (on, expected) in [(Value::Null, &[false, true][..]), (json!(["failed"]), &[false]), (json!(["held"]), &[])] {
        let mut scene = Scene::new(teams(on));
        for _ in 0..4 {
            scene.world.sick.insert(id("web-1"));
            scene.pass(5);
            scene.world.sick.clear();
            scene.pass(40);
        }
        scene.pass(60);
        assert_eq!(scene.attempts.iter().map(|it| it.notice.resolved.is_some()).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_rollback_renames_the_incident_of_its_failures() {
    let mut scene = Scene::new(slack("#ops"));
    scene.world.crashing.insert("v2".into());
    scene.world.group("web", json!({"command": ["v2"]}));
    scene.pass(30);
    assert_eq!((scene.posts().len(), scene.open()), (1, vec![Topic::RolledBack]));
    assert_eq!(scene.attempts.last().expect("a delivery").notice.title, "[shop] group/web was rolled back");
}

#[test]
fn a_lost_node_is_one_incident_with_all_that_follows() {
    let mut scene = Scene::new(slack("#ops"));
    scene.world.lose("n2");
    let cause = scene.world.view.members[&name("n2")].cause.clone();
    scene.event(EventKind::MemberFailed, "node/n2", &cause);
    scene.event(EventKind::Failing, "service/db", &cause);
    scene.event(EventKind::NodeDead, "node/n2", &cause);
    scene.pass(400);
    assert_eq!((scene.posts(), scene.open()), (vec!["[shop] node/n2 is lost"], vec![Topic::NodeLost]));
    assert!(scene.attempts[1].notice.body().contains("instance/web-"), "{:?}", scene.attempts);
}

#[test]
fn a_change_that_is_held_for_long_is_reported() {
    let mut scene = Scene::new(teams(Value::Null));
    scene.world.governor(json!({"budget": {"changes": 1, "per": "1h"}}));
    scene.world.group("web", json!({"command": ["v2"]}));
    scene.pass(290);
    assert_eq!(scene.open(), []);
    scene.pass(100);
    assert_eq!(scene.posts(), ["[shop] cluster/shop has changes that are held back"]);
}

#[test]
fn a_job_fails_until_it_succeeds_or_half_a_day_has_passed() {
    let mut scene = Scene::new(teams(Value::Null));
    for (hours, state, posts, open) in [
        (0, State::Cancelled, 0, 0),
        (0, State::Failed, 1, 1),
        (1, State::TimedOut, 1, 1),
        (24, State::Lost, 2, 1),
        (0, State::Succeeded, 2, 0),
    ] {
        scene.world.pass(hours * 3_600 * SECOND);
        scene.pass(1);
        scene.run_ends(state);
        scene.pass(70);
        assert_eq!((scene.posts().len(), scene.open().len()), (posts, open), "{state}");
    }
}

#[test]
fn a_disk_is_full_until_it_is_measured_with_room() {
    let mut scene = Scene::new(slack("#ops"));
    for (free, open) in [(Some(50), 0), (Some(49), 1), (None, 1), (Some(500), 0)] {
        scene.readings.disks = free.map(|free| (name("n1"), Capacity { free, total: 1_000 })).into_iter().collect();
        scene.pass(70);
        assert_eq!(scene.open().len(), open, "{free:?}");
    }
    scene.readings.is_store_full = Some(true);
    scene.pass(5);
    assert_eq!(
        scene.posts(),
        ["[shop] node/n1 is running out of space", "[shop] cluster/shop is running out of space"]
    );
}

#[test]
fn a_delivery_is_repeated_unchanged_unless_it_was_rejected() {
    for (error, attempts) in [
        (SendError::Unavailable(String::new()), 6),
        (SendError::Refused(String::new()), 6),
        (SendError::RateLimited(30 * SECOND), 2),
        (SendError::Rejected(String::new()), 1),
    ] {
        let mut scene = Scene::new(slack("#ops"));
        scene.response = Err(error);
        scene.world.crashing.insert("v1".into());
        scene.pass(40);
        assert_eq!(scene.attempts, vec![scene.attempts[0].clone(); attempts], "{:?}", scene.response);
    }
}

#[test]
fn a_ledger_is_bounded_while_its_target_is_unreachable() {
    let mut scene = Scene::new(slack("#ops"));
    scene.response = Err(SendError::Unavailable(String::new()));
    let cause = scene.world.cause();
    for round in 0..3 {
        (0..200).for_each(|n| scene.event(EventKind::Failing, &format!("service/s{round}-{n}"), &cause));
        scene.pass(70);
        assert_eq!(scene.ledger.incidents.len(), INCIDENTS_MAX + 1);
        assert!(json!(scene.ledger).to_string().len() < 50_000);
    }
}

#[test]
fn another_channel_gets_the_open_incidents() {
    let mut scene = Scene::new(slack("#ops"));
    scene.run_ends(State::Failed);
    scene.pass(5);
    scene.target = serde_json::from_value(slack("#alerts")).expect("a target");
    scene.pass(5);
    assert_eq!(scene.posts(), ["[shop] job/backup has failed"; 2]);
    assert_eq!(scene.attempts.iter().map(|it| it.id).collect::<BTreeSet<Digest>>().len(), 2);
}

#[test]
fn each_event_is_new_once_even_if_it_is_committed_late() {
    let mut cursor = Cursor::new(CauseId::new(Time(10), u64::MAX).born());
    let mut advance = |at| cursor.advance(&EventId::new(Time(at), 0, &name("n1")));
    assert_eq!([9, 12, 10, 12].map(&mut advance), [false, true, true, false]);
    assert!((100..1_000).all(&mut advance));
    assert!(!(0..1_000).any(advance));
}

#[test]
fn a_commit_that_is_rolled_back_takes_over_the_incident_of_its_group() {
    let mut scene = Scene::new(slack("#ops"));
    let [crash, commit, edit] = [(); 3].map(|()| scene.world.cause());
    scene.event(EventKind::Exited, "instance/web-0", &crash);
    scene.pass(2);
    let verdict = "commit 1 was rolled back: service/front: web-0 fails its check";
    let events = vec![Draft::new(EventKind::DeployFailed, "deploy/app".parse().expect("an object"), verdict, &commit)];
    scene.world.commit(Recorded { changes: Vec::new(), events });
    scene.event(EventKind::RolledBack, "group/web", &crash);
    scene.event(EventKind::Drifted, "deploy/app", &edit);
    scene.pass(10);
    assert_eq!(scene.posts(), ["[shop] group/web has failed", "[shop] deploy/app was changed by hand"]);
    assert!(
        scene
            .attempts
            .iter()
            .any(|it| it.notice.title == "[shop] deploy/app has failed" && it.notice.summary.ends_with(verdict))
    );
}

#[test]
fn a_deploy_is_announced_once_and_only_on_request() {
    let announced = ["[shop] deploy/app has a new release"; 2];
    for (on, expected) in [(Value::Null, &[][..]), (json!(["deployed", "healed"]), &announced[..])] {
        let mut scene = Scene::new(teams(on));
        for _ in 0..2 {
            let cause = scene.world.cause();
            scene.event(EventKind::Deployed, "deploy/app", &cause);
            scene.pass(70);
        }
        assert_eq!((&scene.posts()[..], scene.attempts.len(), scene.open()), (expected, expected.len(), Vec::new()));
    }
}

fn reminding() -> Scene {
    Scene::new(json!({"teams": {"url": {"env": "U"}}, "resolve_after": "90s", "remind_every": "1m"}))
}

#[test]
fn reminders_come_only_while_the_problem_lasts() {
    let mut scene = reminding();
    scene.run_ends(State::Failed);
    scene.pass(150);
    scene.run_ends(State::Succeeded);
    scene.pass(200);
    let reminders = scene.attempts.iter().map(|it| matches!(it.operation, Operation::Remind(_)));
    assert_eq!(Vec::from_iter(reminders), [false, true, true, false]);
    assert_eq!(scene.attempts[2].notice.title, "[shop] job/backup has failed (open for 2m 1s)");
    assert_eq!(BTreeSet::from_iter(scene.attempts.iter().map(|it| it.id)).len(), 4);
}

#[test]
fn a_silence_delays_what_outlasts_it_and_hides_nothing_else() {
    let mut scene = reminding();
    scene.silence("job/backup", 30);
    scene.run_ends(State::Failed);
    scene.world.kill(&id("web-0"));
    scene.pass(29);
    assert_eq!(scene.posts(), ["[shop] group/web has failed"]);
    scene.pass(2);
    assert_eq!(scene.posts()[1..], ["[shop] job/backup has failed"]);
}

#[test]
fn a_problem_that_ends_in_its_silence_is_reported_only_if_it_returns() {
    for returns in [false, true] {
        let mut scene = reminding();
        scene.silence("cluster/shop", 30);
        scene.world.kill(&id("web-0"));
        scene.pass(50);
        if returns {
            scene.world.kill(&id("web-0"));
        }
        scene.pass(120);
        assert_eq!((scene.posts().len(), scene.ledger.has_incidents()), (returns.into(), false));
    }
}

#[test]
fn a_silence_stops_reminders_but_not_the_resolution() {
    let mut scene = reminding();
    scene.run_ends(State::Failed);
    scene.pass(5);
    scene.silence("job/backup", 3_600);
    scene.pass(100);
    scene.run_ends(State::Succeeded);
    scene.pass(100);
    assert_eq!(Vec::from_iter(scene.attempts.iter().map(|it| it.notice.resolved.is_some())), [false, true]);
}

#[test]
fn a_heartbeat_keeps_its_interval_through_incidents_and_silences() {
    let mut scene = Scene::new(json!({"heartbeat": {"url": {"env": "U"}}}));
    scene.silence("cluster/shop", 100);
    scene.run_ends(State::Failed);
    scene.pass(150);
    assert_eq!((scene.posts(), scene.open()), (vec!["[shop] Heartbeat"; 3], vec![]));
}

#[test]
fn the_alert_of_a_nightly_job_is_resolved_the_next_night() {
    let mut scene = Scene::new(json!({"pagerduty": {"routing_key": {"env": "K"}}, "resolve_after": "0s"}));
    scene.run_ends(State::Failed);
    scene.pass(1);
    scene.world.now = scene.world.now.after(86_400 * SECOND);
    scene.pass(1);
    scene.run_ends(State::Succeeded);
    scene.pass(2);
    assert_eq!(Vec::from_iter(scene.attempts.iter().map(|it| it.notice.resolved.is_some())), [false, true]);
}

#[test]
fn only_the_same_work_resolves_a_failed_run() {
    let mut scene = Scene::new(teams(Value::Null));
    for (by, database, hosts, open) in [
        ("ann", "orders", &[("a", 0), ("b", 1), ("c", 1)][..], 1),
        ("ann", "wiki", &[("a", 0), ("b", 0), ("c", 0)], 1),
        ("ann", "orders", &[("a", 0), ("b", 0)], 1),
        ("bob", "orders", &[("c", 0)], 0),
        ("schedule/first", "odrers", &[("a", 1)], 1),
        ("schedule/second", "wiki", &[("a", 1)], 1),
        ("ann", "wiki", &[("a", 0)], 1),
        ("schedule/first", "orders", &[("a", 0)], 0),
    ] {
        // As after a change of the leader.
        scene.readings = Readings::default();
        scene.run_on(by, database, hosts);
        assert_eq!(scene.open().len(), open, "{by} {database} {hosts:?}");
    }
}

#[test]
fn reminders_end_for_a_run_that_nobody_repeats() {
    let mut scene = reminding();
    scene.run_on("ann", "odrers", &[("a", 1)]);
    scene.run_on("ann", "orders", &[("a", 0)]);
    scene.world.now = scene.world.now.after(86_400 * SECOND);
    scene.pass(70);
    assert_eq!(scene.open(), []);
    assert!(scene.attempts.iter().all(|delivery| delivery.notice.resolved.is_none()));
}

#[test]
fn a_failed_run_keeps_the_shared_incident_open() {
    let mut scene = Scene::new(teams(Value::Null));
    let cause = CauseId::new(scene.world.now, 0);
    for number in 0..INCIDENTS_MAX {
        scene.event(EventKind::Refused, &format!("template/t{number}"), &cause);
    }
    scene.run_on("ann", "orders", &[("a", 1)]);
    assert_eq!(scene.open(), [Topic::Failed]);
    scene.run_on("ann", "orders", &[("a", 0)]);
    assert_eq!(scene.open(), []);
}
