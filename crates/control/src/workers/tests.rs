use super::*;
use regrow_model::desired::NodeGoal;
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Endpoint, EndpointState, Instance, Node, WorldErrorKind};
use regrow_model::registry::Id;
use regrow_model::{Action, Key, Name, Recorded, Revision, Standing, View};
use regrow_plan::Transaction;
use regrow_scheduler::world::{Fate, World, id, name};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

type Records = BTreeMap<String, (Arc<[u8]>, Revision)>;

/// The control node `n1` and its workers `n2`, `n3`, …. `web` runs on the first two, and `db` on `n3`.
fn cluster(workers: usize) -> World {
    let mut world = World::new();
    world.put(Record::Node(name("n1"), Box::new(node("n1"))));
    (2..workers + 2).for_each(|number| connect(&mut world, &format!("n{number}")));
    for (group, nodes) in [("web", &["n2", "n3"][..]), ("db", &["n3"])] {
        world.service(group, json!({"checks": [{"http": format!("/password-of-{group}"), "fall": 1}]}));
        world.group(group, json!({"size": nodes.len(), "placement": {"nodes": nodes}}));
    }
    world.pass(Duration::from_secs(60));
    world
}

fn node(name: &str) -> Node {
    Node { address: name.replace('n', "127.0.0."), ..Node::default() }
}

fn admission(world: &World, worker: &str, record: Node, is_first: bool) -> Result<Transaction, AdmissionError> {
    admit(&world.view, &name("n1"), (&name(worker), record), ([127, 0, 0, 1], 8500).into(), is_first, world.now)
}

fn connect(world: &mut World, worker: &str) {
    commit(admission(world, worker, node(worker), true).unwrap(), world);
}

fn commit(transaction: Transaction, world: &mut World) {
    world.commit(Recorded { changes: transaction.changes, events: Vec::new() });
}

fn session(view: &View, worker: &str) -> (Name, Revision) {
    (name(worker), view.sessions[&name(worker)].revision)
}

/// A feed for `n2`, and what it has delivered.
struct Subscriber {
    feeds: Feeds,
    view: View,
    records: Records,
}

impl Subscriber {
    fn new(view: &View, services: &[&str]) -> Subscriber {
        let (mut feeds, (worker, session)) = (Feeds::default(), session(view, "n2"));
        let lookups = services.iter().map(|it| Lookup::Service(Id::derived(it))).collect();
        feeds.open(&worker, session, Interests { lookups, ..Interests::default() });
        let mut subscriber = Subscriber { feeds, view: view.clone(), records: Records::new() };
        subscriber.follow(view);
        subscriber
    }

    fn follow(&mut self, view: &View) -> Vec<Update> {
        let before = std::mem::replace(&mut self.view, view.clone());
        for key in keys(&before).union(&keys(view)).filter(|key| before.revision_of(key) != view.revision_of(key)) {
            self.feeds.note(&before, key);
            self.feeds.note(view, key);
        }
        let updates: Vec<Update> = self.feeds.flush(view).into_iter().map(|(_, update)| update).collect();
        for update in &updates {
            let (Update::Snapshot(changes) | Update::Changes(changes)) = update else { continue };
            for change in changes {
                self.records.remove(&change.key);
                self.records.extend(change.value.clone().map(|value| (change.key.clone(), (value, change.revision))));
            }
        }
        updates
    }

    fn has(&self, text: &str) -> bool {
        self.records.iter().any(|(key, (value, _))| key.contains(text) || String::from_utf8_lossy(value).contains(text))
    }
}

/// All keys that these tests change.
fn keys(view: &View) -> BTreeSet<Key> {
    let named = [
        Key::Node,
        Key::Member,
        Key::Session,
        Key::DesiredNode,
        Key::DesiredGroup,
        Key::Group,
        Key::DesiredService,
        Key::Service,
    ];
    let names = view.members.keys().cloned().chain(["web", "db"].map(name));
    let ids = view.assignments.keys().chain(view.instances.keys());
    let endpoints =
        view.endpoints.iter().flat_map(|(of, all)| all.keys().map(|id| Key::Endpoint(of.clone(), id.clone())));
    let of_slots = ids.flat_map(|id| [Key::Assignment, Key::Instance].map(|key| key(id.clone())));
    let reports = view.template_status.keys().map(|(template, node)| Key::Template(template.clone(), node.clone()));
    names.flat_map(|name| named.map(|key| key(name.clone()))).chain(of_slots).chain(endpoints).chain(reports).collect()
}

/// After every round of many changes, a worker has what a new snapshot would have. It plans from that as from the whole view.
#[test]
fn changes_add_up_to_a_snapshot() {
    let steps: [fn(&mut World); 9] = [
        |world| world.kill(&id("web-0")),
        |world| world.group("web", json!({"size": 6, "command": ["v2"]})),
        |world| world.node_goal("n2", Some(NodeGoal::Drain)),
        |world| world.group("db", json!({"size": 1, "placement": {"nodes": ["n2"]}})),
        |world| world.node_goal("n2", None),
        |world| world.group("web", json!({"size": 4, "service": "db"})),
        |world| world.service("db", json!({"dns": false, "checks": [{"tcp": true}]})),
        |world| world.service("db", json!({"checks": [{"tcp": true}]})),
        |world| world.view.delete(&Key::DesiredGroup(name("web"))),
    ];
    for (services, stride) in [(&[][..], 1), (&["db"], 1), (&["db"], 2), (&["web"], 4), (&[], 7)] {
        let mut world = cluster(2);
        let mut worker = Subscriber::new(&world.view, services);
        for step in 0..steps.len() {
            steps[step * stride % steps.len()](&mut world);
            for _ in 0..20 {
                worker.follow(&world.view);
                assert_eq!(
                    worker.records,
                    Subscriber::new(&world.view, services).records,
                    "{services:?} {stride} {step}"
                );
                let mut part = View::default();
                worker.records.iter().for_each(|(key, (value, at))| part.apply(key, Some(value), *at).unwrap());
                let plan = |view| regrow_scheduler::instance::plan(view, &name("n2"), world.now).actions;
                assert_eq!(plan(&part), plan(&world.view));
                world.live();
                world.round(|_| Fate::Done);
                world.now = world.now.after(Duration::from_secs(20));
            }
        }
    }
}

#[test]
fn a_worker_retries_only_the_pulls_that_it_was_asked_for() {
    let mut world = cluster(2);
    world.no_image.insert((name("n2"), "shop:1".to_owned()));
    let spec =
        json!({"size": 3, "provider": "docker", "image": "shop:1", "port": 80, "environment": {"KEY": "hidden"}});
    world.group("shop", spec);
    for _ in 0..20 {
        world.round(|_| Fate::Done);
        world.live();
    }
    assert!(!world.places("shop").contains("n2"));
    let worker = Subscriber::new(&world.view, &[]);
    assert!(worker.has("desired/group/shop") && !worker.has("hidden"));

    let report = world.view.images[&name("n2")].value.clone();
    let accepted = |view: &View| {
        let changes = vec![Change::Put(Record::Images(name("n2"), (*report).clone()))];
        permit(view, &name("n2"), Vec::new(), changes.clone(), world.now).unwrap().changes == changes
    };
    assert!(accepted(&world.view));
    world.view.delete(&Key::Images(name("n2")));
    assert!(!accepted(&world.view));
    assert!(!Subscriber::new(&world.view, &[]).has("desired/group/shop"));
}

#[test]
fn the_work_of_others_costs_nothing() {
    let mut world = cluster(2);
    let mut worker = Subscriber::new(&world.view, &[]);
    assert!(worker.has("password-of-web") && !worker.has("db-0") && !worker.has("node/n3"));
    world.kill(&id("db-0"));
    connect(&mut world, "n4");
    world.pass(Duration::from_secs(60));
    assert_eq!(worker.follow(&world.view), []);
}

#[test]
fn a_worker_gets_only_its_own_reports_of_a_template() {
    let mut world = cluster(2);
    world.template("list", &["web"]);
    let mut worker = Subscriber::new(&world.view, &[]);
    let report = |world: &mut World, node| world.put(Record::Template(name("list"), name(node), Box::default()));
    report(&mut world, "n1");
    report(&mut world, "n3");
    assert_eq!(worker.follow(&world.view), []);
    report(&mut world, "n2");
    worker.follow(&world.view);
    assert!(worker.has("template/list/n2") && !worker.has("template/list/n3"));
}

/// Whether the leader writes the intent of `web-0` with its next assignment.
fn leader_writes_intent(world: &mut World) -> bool {
    let (web, before) = (id("web-0"), world.view.assignments[&id("web-0")].incarnation);
    world.round(|planned| if planned.action.assigned_node().is_some() { Fate::Done } else { Fate::Left });
    assert_eq!(world.view.assignments[&web].incarnation, before + 1);
    world.view.instances[&web].incarnation == before + 1
}

#[test]
fn a_crashed_process_starts_without_a_write_of_its_worker() {
    let mut world = cluster(2);
    let (web, node) = (id("web-0"), world.view.assignments[&id("web-0")].node.clone());
    world.kill(&web);
    assert!(leader_writes_intent(&mut world));
    assert_eq!(world.view.endpoints[&name("web")][&web].state, EndpointState::Starting);
    let start = regrow_scheduler::instance::plan(&world.view, &node, world.now).actions.remove(0);
    assert!(matches!(start.action, Action::Start { incarnation: 2, .. }) && start.intent.is_empty());
    world.settle();
    assert!(world.serves(&web));

    // The second crash in a row has a backoff.
    world.kill(&web);
    assert!(!leader_writes_intent(&mut world));
    world.settle();
    assert!(!world.processes.contains_key(&web));
}

#[test]
fn a_worker_writes_the_intent_of_other_starts() {
    for spec in [
        json!({"at_most_one": true}),
        json!({"data": ["files"]}),
        json!({"provider": "docker", "image": "web:1"}),
        json!({"placement": {"nodes": ["n1"]}}),
    ] {
        let mut world = World::new();
        world.put(Record::Node(name("n1"), Box::new(node("n1"))));
        connect(&mut world, "n2");
        let mut group = json!({"size": 1, "service": null, "placement": {"nodes": ["n2"]}});
        group.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        world.group("web", group);
        world.pass(Duration::from_secs(60));
        world.kill(&id("web-0"));
        assert!(!leader_writes_intent(&mut world), "{spec}");
    }

    let mut world = cluster(2);
    world.kill(&id("web-0"));
    world.group("web", json!({"size": 2, "command": ["v2"], "placement": {"nodes": ["n2", "n3"]}}));
    assert!(!leader_writes_intent(&mut world), "another version");
}

#[test]
fn a_restart_that_fails_on_a_worker_is_reported_and_tried_again() {
    let mut world = cluster(2);
    world.refused.insert("v1".to_owned(), WorldErrorKind::NotFound);
    world.kill(&id("db-0"));
    world.settle();
    assert_eq!(world.told(EventKind::StartFailed), ["instance/db-0: v1: NotFound"]);
    world.refused.clear();
    world.pass(Duration::from_secs(60));
    assert!(world.serves(&id("db-0")));
}

#[test]
fn a_lookup_brings_endpoints_without_their_checks() {
    let mut world = cluster(2);
    let mut worker = Subscriber::new(&world.view, &["db"]);
    assert!(worker.has("endpoint/db/db-0") && !worker.has("password-of-db") && !worker.has("instance/db-0"));
    world.service("db", json!({"dns": false}));
    worker.follow(&world.view);
    assert!(!worker.has("db-0"));
}

#[test]
fn a_new_session_is_one_write_and_ends_the_old_feed() {
    let mut world = cluster(2);
    let (mut worker, (n2, old)) = (Subscriber::new(&world.view, &[]), session(&world.view, "n2"));
    let transaction = admission(&world, "n2", node("n2"), false).unwrap();
    assert_eq!(Vec::from_iter(transaction.changes.iter().map(Change::key)), [Key::Session(n2.clone())]);
    commit(transaction, &mut world);
    assert_eq!(worker.follow(&world.view), [Update::Ended]);
    assert_eq!(fail(&world.view, &name("n1"), &n2, old, "silent", world.now), None);
    assert_eq!(depart(&world.view, &n2, old, Departure::Final, world.now), None);
}

#[test]
fn a_worker_gets_the_format() {
    let view = cluster(2).view;
    let mut keys = BTreeSet::new();
    super::topic::Topic::Cluster.keys(&view, &mut keys);
    assert!(keys.contains(&Key::Format));
    assert_eq!(super::redact::json(&view, &Key::Format, false).as_deref(), Some(&b"16"[..]));
}

#[test]
fn a_worker_takes_no_name_and_no_tags() {
    let mut world = cluster(2);
    assert!(admission(&world, "n1", node("n1"), true).unwrap_err().to_string().contains("name of a control node"));
    let tagged = Node { tags: [("role".to_owned(), "vault".to_owned())].into(), ..node("n2") };
    commit(admission(&world, "n2", tagged, true).unwrap(), &mut world);
    assert_eq!(world.view.tags(&name("n2")), Some(&BTreeMap::new()));
}

/// A control node whose view still has the instance here must not let the write through.
#[test]
fn a_right_is_compared_with_the_write() {
    let mut world = cluster(2);
    let (n3, db) = (name("n3"), id("db-0"));
    let report = Change::Put(Record::Instance(db.clone(), Box::new(Instance::clone(&world.view.instances[&db]))));
    world.view.delete(&Key::Instance(db.clone()));
    let write = |worker, expect| permit(&world.view, worker, expect, vec![report.clone()], world.now);
    let assignment = (Key::Assignment(db.clone()), world.view.assignments[&db].revision);
    assert!(write(&n3, Vec::new()).unwrap().expect.contains(&assignment));
    assert_eq!(write(&n3, vec![(assignment.0, Revision(1))]), Err(Rejection::Conflict));
    assert_eq!(write(&n3, vec![(Key::Keyring, Revision(1))]), Err(Rejection::Denied(Key::Keyring)));
    assert_eq!(write(&name("n2"), Vec::new()), Err(Rejection::Denied(report.key())));
}

#[test]
fn an_instance_that_was_taken_away_gets_no_traffic() {
    let mut world = cluster(2);
    world.view.delete(&Key::Assignment(id("db-0")));
    for (state, is_allowed) in [(EndpointState::Down, true), (EndpointState::Passing, false)] {
        let endpoint = Endpoint { state, ..Endpoint::clone(&world.view.endpoints[&name("db")][&id("db-0")]) };
        let report = Change::Put(Record::Endpoint(name("db"), id("db-0"), Box::new(endpoint)));
        assert_eq!(permit(&world.view, &name("n3"), Vec::new(), vec![report], world.now).is_ok(), is_allowed);
    }
}

#[test]
fn a_failed_worker_leaves_the_rotation_and_is_replaced_after_its_lease() {
    let mut world = cluster(4);
    let (n3, revision) = session(&world.view, "n3");
    commit(fail(&world.view, &name("n1"), &n3, revision, "silent", world.now).unwrap(), &mut world);
    assert_eq!(world.view.members[&n3].standing, Standing::Failed);
    assert_eq!(Vec::from_iter(world.view.endpoints.on(&n3).map(|(.., it)| it.state)), [EndpointState::Down; 2]);
    assert_eq!(regrow_scheduler::member::confirm(&world.view, world.now).actions, []);
    world.view.delete(&Key::Node(n3));
    assert_eq!(regrow_scheduler::member::confirm(&world.view, world.now).actions.len(), 1);
}

#[test]
fn a_control_node_that_hears_few_workers_suspects_none() {
    let world = cluster(6);
    for (count, expected) in [(1, 1), (3, 3), (4, 0)] {
        let silent: Vec<_> = (2..count + 2).map(|number| session(&world.view, &format!("n{number}"))).collect();
        assert_eq!(suspects(&world.view, &name("n1"), true, &silent, world.now).len(), expected);
    }
}

#[test]
fn a_large_fleet_has_longer_leases_and_waits_until_all_could_end() {
    for (workers, length, wait) in [(50, 10, 4), (51, 20, 14)] {
        let mut world = cluster(workers);
        world.view.delete(&Key::Node(name("n3")));
        world.view.local.lease_ends.insert(name("n3"), world.now);
        let after = |seconds| {
            suspects(&world.view, &name("n1"), true, &[], world.now.after(Duration::from_secs(seconds))).len()
        };
        assert_eq!((lease(&world.view).as_secs(), after(wait - 1), after(wait)), (length, 0, 1));
    }
}

#[test]
fn a_fleet_that_has_shrunk_waits_for_long_leases_until_the_last_is_replaced() {
    let mut world = cluster(52);
    for removed in ["n4", "n5"] {
        world.view.delete(&Key::DesiredWorker(name(removed)));
    }
    world.view.delete(&Key::Node(name("n3")));
    world.view.local.lease_ends.insert(name("n3"), world.now);
    let later = world.now.after(Duration::from_secs(4));
    let waits = |world: &World| suspects(&world.view, &name("n1"), true, &[], later).is_empty();
    assert_eq!(lease(&world.view).as_secs(), 10);

    connect(&mut world, "n53");
    assert!(waits(&world), "a new session has the old lease");
    world.view.delete(&Key::Node(name("n53")));
    connect(&mut world, "n53");
    assert!(!waits(&world));
}

/// After a restore, a worker reports data of a group that the store does not have yet.
#[test]
fn claimed_data_keeps_its_slot_but_overrides_no_placement() {
    for (nodes, expected) in [(["n2", "n3"], "n3"), (["n1", "n2"], "")] {
        let mut world = cluster(2);
        let (n3, cause) = (name("n3"), world.cause());
        let claim = |world: &World, slot| {
            let data = Data::on(&n3, &cause, world.now);
            permit(&world.view, &n3, Vec::new(), vec![Change::Put(Record::Data(id(slot), data))], world.now)
        };
        let elsewhere = world.view.instances.ids_on(&name("n2")).next().unwrap().to_string();
        assert!(claim(&world, elsewhere.as_str()).is_err());
        commit(claim(&world, "vault-0").unwrap(), &mut world);
        world.group("vault", json!({"size": 1, "service": null, "data": ["vault"], "placement": {"nodes": nodes}}));
        world.settle();
        assert_eq!(world.places("vault"), expected);
        world.commit(crate::apply::move_instance(&world.view, &id("vault-0"), &n3, &cause, world.now).unwrap());
        world.settle();
        assert_eq!(world.places("vault"), "n3");
    }
}
