//! Shows that cached plans are right where groups depend on each other: by `after`, room, ports and the load of nodes.

use super::PlanCache;
use crate::metrics::HealthyCount;
use crate::reconcile::scope::Scope;
use proptest::prelude::*;
use regrow_model::condition::Subject;
use regrow_model::desired::NodeGoal;
use regrow_model::key::Record;
use regrow_model::observed::{Node, WorldError, WorldErrorKind};
use regrow_model::{Key, Plan, Recorded, Resources, Revision, View};
use regrow_scheduler::world::{Fate, World, id, name};
use regrow_scheduler::{condition, instance};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const GROUPS: usize = 10;

/// Numbers are those of groups and nodes.
#[derive(Clone, Debug)]
enum Step {
    Apply { group: usize, size: u32, version: u32 },
    Remove(usize),
    Exit(usize),
    Join(u32),
    Lose(u32),
    Ask(u32, Option<NodeGoal>),
    FillDisk(u32, bool),
    FailStart(u32, usize),
    Load(bool),
    Pause,
    Pass(u64),
}

/// A cache, and the view whose changes it has been told.
#[derive(Default)]
struct Follower {
    cache: PlanCache,
    healthy: HealthyCount,
    view: View,
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: regrow_testing::size(8, 500),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]
    #[test]
    fn the_cache_changes_no_plan(steps in prop::collection::vec((step(), any::<u64>()), 30)) {
        let (mut world, mut follower) = (world(), Follower::default());
        for (step, mut bits) in steps {
            take(&mut world, step);
            for _ in 0..4 {
                follower.follow(&world.view);
                let new_slots = [0, 2, 100, 100][draw(&mut bits)];
                let [cached, full] = follower.plans(&world, new_slots);
                prop_assert_eq!(cached, full);
                let (view, own) = (&follower.view, name("n1"));
                prop_assert_eq!(follower.cache.instances.plan(view, &own, world.now), instance::plan(view, &own, world.now));
                prop_assert_eq!(follower.healthy.total(view), view.assignments.keys().filter(|id| view.is_healthy(id)).count());
                // The world takes any record of a pause for one in force.
                world.view.pause.take_if(|pause| pause.until <= Some(world.now));
                world.round(|_| if draw(&mut bits) == 3 { Fate::Left } else { Fate::Done });
                world.live();
            }
        }
    }
}

#[test]
fn a_group_without_a_place_sees_that_its_predecessor_fails() {
    for new_slots in [0, 100] {
        let (mut world, mut follower) = (World::web(json!({})), Follower::default());
        world.group("api", json!({"service": null, "after": ["group/web"], "placement": {"nodes": ["n9"]}}));
        world.settle();
        follower.follow(&world.view);
        follower.plans(&world, new_slots);
        world.kill(&id("web-0"));
        follower.follow(&world.view);
        let [cached, full] = follower.plans(&world, new_slots);
        assert_eq!(cached, full);
    }
}

#[test]
fn a_restart_does_not_wait_for_new_slots() {
    let mut world = World::web(json!({}));
    world.settle();
    world.group("api", json!({"size": 50, "service": null}));
    world.kill(&id("web-0"));
    let objects = |new_slots| -> Vec<String> {
        let plan = PlanCache::default().of_cluster(&world.view, true, new_slots, world.now);
        plan.actions.iter().map(|planned| planned.object.name.to_string()).collect()
    };
    assert_eq!(objects(0), ["web-0"]);
    assert_eq!(objects(2), ["web-0", "api-0", "api-1"]);
}

impl Follower {
    /// Copies the changes one by one.
    fn follow(&mut self, truth: &View) {
        let (old, new) = (records(&self.view), records(truth));
        let removed = old.keys().filter(|key| !new.contains_key(key));
        let written = new.keys().filter(|key| self.view.revision_of(key) != truth.revision_of(key));
        for key in removed.chain(written).collect::<Vec<_>>() {
            let before = Scope::of(&self.view, key);
            match new.get(key) {
                Some((record, revision)) => self.view.put(record.clone(), *revision),
                None => self.view.delete(key),
            }
            self.cache.changed(&self.view, &name("n1"), &before, &Scope::of(&self.view, key));
            self.healthy.note(&self.view, key);
        }
    }

    fn plans(&mut self, world: &World, new_slots: usize) -> [Plan; 2] {
        [(&mut self.cache, &self.view), (&mut PlanCache::default(), &world.view)]
            .map(|(cache, view)| cache.of_cluster(view, true, new_slots, world.now))
    }
}

fn records(view: &View) -> BTreeMap<Key, (Record, Revision)> {
    let mut all = Vec::from_iter(view.pause.iter().map(|it| Record::Pause((**it).clone())));
    macro_rules! tables {
        ($($table:ident: $kind:ident),*) => {
            $(all.extend(view.$table.iter().map(|(key, it)| Record::$kind(key.clone(), (**it).clone().into())));)*
        };
    }
    tables!(groups: DesiredGroup, services: DesiredService, templates: DesiredTemplate, node_goals: DesiredNode);
    tables!(assignments: Assignment, instances: Instance, data: Data, group_status: Group, governor: Governor);
    tables!(nodes: Node, members: Member, conditions: Condition);
    for ((template, node), it) in &view.template_status {
        all.push(Record::Template(template.clone(), node.clone(), Box::new((**it).clone())));
    }
    for (service, endpoints) in view.endpoints.iter() {
        all.extend(
            endpoints.iter().map(|(id, it)| Record::Endpoint(service.clone(), id.clone(), Box::new((**it).clone()))),
        );
    }
    all.into_iter()
        .map(|record| (view.revision_of(&record.key()), record))
        .map(|(revision, record)| (record.key(), (record, revision)))
        .collect()
}

fn world() -> World {
    let mut world = World::new();
    (1..=3).for_each(|node| take(&mut world, Step::Join(node)));
    for group in 0..GROUPS {
        world.service(&format!("g{group}"), json!({"checks": [{"http": "/", "fall": 1}]}));
        take(&mut world, Step::Apply { group, size: 3, version: 0 });
    }
    world.template("proxy", &["g0", "g1"]);
    world
}

fn spec(group: usize, size: u32, version: u32) -> Value {
    let specs: [Value; GROUPS] = [
        json!({"size": size, "after": ["group/g4"], "update": {"max_surge": 1}}),
        json!({"size": size, "after": ["service/g5", "template/proxy"], "drain": "1s"}),
        json!({"size": size, "after": ["group/g9"], "placement": {"spread": "zone"}}),
        json!({"size": size, "needs": {"memory_mib": 400}}),
        json!({"size": size, "needs": {"memory_mib": 300 + 100 * version}}),
        json!({"size": size, "port": "8000-8001"}),
        json!({"size": size, "port": "8000-8002", "limits": {"memory_mib": 200}}),
        json!({"size": size, "data": ["data/${SLOT}"]}),
        json!({"placement": {"per_node": 1}, "port": "8002-8004"}),
        json!({"size": 1, "once": true, "service": null}),
    ];
    let mut spec = specs[group].clone();
    spec["command"] = json!([format!("v{version}"), "${PORT}"]);
    spec
}

fn step() -> impl Strategy<Value = Step> {
    let goal = prop::sample::select(vec![None, Some(NodeGoal::Drain), Some(NodeGoal::Leave)]);
    prop_oneof![
        4 => (0..GROUPS, 0..5u32, 0..2u32).prop_map(|(group, size, version)| Step::Apply { group, size, version }),
        1 => (0..GROUPS).prop_map(Step::Remove),
        3 => (0..GROUPS).prop_map(Step::Exit),
        3 => (2..7u32).prop_map(Step::Join),
        1 => (2..7u32).prop_map(Step::Lose),
        2 => (2..7u32, goal).prop_map(|(node, goal)| Step::Ask(node, goal)),
        1 => (1..7u32, any::<bool>()).prop_map(|(node, is_full)| Step::FillDisk(node, is_full)),
        3 => (1..7u32, 0..GROUPS).prop_map(|(node, group)| Step::FailStart(node, group)),
        1 => any::<bool>().prop_map(Step::Load),
        1 => Just(Step::Pause),
        8 => prop::sample::select(vec![1, 20, 400]).prop_map(Step::Pass),
    ]
}

fn take(world: &mut World, step: Step) {
    let (node, group) = (|number| name(&format!("n{number}")), |number| name(&format!("g{number}")));
    match step {
        Step::Apply { group, size, version } => world.group(&format!("g{group}"), spec(group, size, version)),
        Step::Remove(number) => world.view.delete(&Key::DesiredGroup(group(number))),
        Step::Exit(number) => world.finish(&id(&format!("g{number}-0")), 0),
        Step::Join(number) => {
            let record = Node {
                // Two nodes share each address.
                address: format!("127.0.0.{}", number / 2),
                since: world.now,
                tags: [("zone".to_owned(), format!("z{}", number % 2))].into(),
                capacity: Some(Resources { memory_mib: 800, millicpus: 1_000 }),
                ..Node::default()
            };
            // The world has no agent that would report the end of a lost node's processes.
            if !world.view.is_lost(&node(number)) {
                world.put(Record::Node(node(number), Box::new(record)));
            }
        }
        Step::Lose(number) => world.lose(node(number).as_str()),
        Step::Ask(number, goal) => world.node_goal(node(number).as_str(), goal),
        Step::FillDisk(number, is_full) => {
            let cause = world.cause();
            world.commit(condition::examined(
                &world.view,
                &node(number),
                Subject::Disk,
                is_full.then_some("full"),
                &cause,
            ));
        }
        Step::FailStart(on, of) => {
            let Some(version) = world.view.groups.get(&group(of)).map(|wanted| wanted.version()) else { return };
            let error = WorldError { kind: WorldErrorKind::Other, text: "no".to_owned() };
            let change = condition::start_failed(&world.view, &node(on), (&group(of), version), &error, world.now);
            world.commit(Recorded { changes: change.into_iter().collect(), events: Vec::new() });
        }
        Step::Load(loading) => world.loading = loading,
        Step::Pause => world.pause(Some(world.now.after(Duration::from_secs(10)))),
        Step::Pass(seconds) => world.now = world.now.after(Duration::from_secs(seconds)),
    }
}

/// A number from 0 to 3.
fn draw(bits: &mut u64) -> usize {
    *bits = bits.rotate_right(3);
    (*bits & 3) as usize
}
