//! A small world for the tests of planners: one node whose processes, checks and templates do as they are told.
//! Every plan goes through the governor and is carried out at once, or as much of it as a test lets through.

use crate::data::verdict::{Content, FoundData, Marking, identify};
use crate::governor::admit;
use crate::service::{Checked, Health, targets};
use crate::{group, image, instance};
use regrow_model::data::DataCheck;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::{EndpointState, Inputs, Phase, Rendered, WorldError, WorldErrorKind};
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{
    Action, CauseId, Digest, Event, EventId, Handle, InstanceId, Name, Outcome, Plan, Planned, Recorded, Revision,
    Time, View, desired, observed, spec,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// More rounds than any change of these tests needs: whoever does not settle plans in circles.
const ROUNDS_MAX: usize = 500;

pub fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

pub fn id(text: &str) -> InstanceId {
    text.parse().expect("an instance's id")
}

/// What becomes of one action of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Nothing: the transaction did not go through, or its turn does not come.
    Left,
    /// It is done, and the agent ends before it has recorded so.
    Lost,
    /// It is done and recorded.
    Done,
}

pub struct World {
    pub view: View,
    pub now: Time,
    pub events: Vec<(EventId, Event)>,
    /// Pid and life of each process that is there.
    pub processes: BTreeMap<InstanceId, (u64, u32)>,
    /// Instances whose checks fail.
    pub sick: BTreeSet<InstanceId>,
    /// Programs that cannot be started, and why.
    pub refused: BTreeMap<String, WorldErrorKind>,
    /// Ports that somebody else has.
    pub foreign_ports: BTreeSet<u16>,
    /// Programs whose checks fail.
    pub broken: BTreeSet<String>,
    /// Programs that end as soon as they have started.
    pub crashing: BTreeSet<String>,
    /// Nodes without Docker.
    pub no_docker: BTreeSet<Name>,
    /// Nodes and images that cannot be pulled there.
    pub no_image: BTreeSet<(Name, String)>,
    /// The instances that pass the check `primary`.
    pub primaries: BTreeSet<InstanceId>,
    /// Templates load what is there.
    pub loading: bool,
    /// The planners of features that run beside the scheduler's.
    pub more_planners: Vec<fn(&View, Time) -> Plan>,
    health: Health,
    salt: u64,
}

impl World {
    #[expect(clippy::new_without_default, reason = "it is a cluster with a node and a spec, not an empty value")]
    pub fn new() -> World {
        let mut world = World {
            view: View::default(),
            now: Time(1_000_000),
            events: Vec::new(),
            processes: BTreeMap::new(),
            sick: BTreeSet::new(),
            refused: BTreeMap::new(),
            foreign_ports: BTreeSet::new(),
            broken: BTreeSet::new(),
            crashing: BTreeSet::new(),
            no_docker: BTreeSet::new(),
            no_image: BTreeSet::new(),
            primaries: BTreeSet::new(),
            loading: true,
            more_planners: Vec::new(),
            health: Health::default(),
            salt: 0,
        };
        world.view.put(Record::Format(regrow_model::format::CURRENT), world.view.revision);
        world.node("n1", json!({}));
        world
    }

    /// A node with these tags; the address of `n1` is 127.0.0.1, and so on.
    pub fn node(&mut self, node: &str, tags: Value) {
        let record = observed::Node {
            address: node.replace('n', "127.0.0."),
            version: "0.1.0".into(),
            since: self.now,
            tags: serde_json::from_value(tags).expect("tags"),
            ..observed::Node::default()
        };
        self.put(Record::Node(name(node), Box::new(record)));
    }

    /// Several nodes, `n1` and so on.
    pub fn nodes(&mut self, count: usize) {
        (2..=count).for_each(|number| self.node(&format!("n{number}"), json!({})));
    }

    /// What an operator asks of a node; `None`: nothing any more.
    pub fn node_goal(&mut self, node: &str, goal: Option<desired::NodeGoal>) {
        match goal {
            Some(goal) => {
                let cause = self.cause();
                let has_visitors = crate::proxies::can_steer_away(&self.view, &name(node));
                self.put(Record::DesiredNode(
                    name(node),
                    desired::Node { goal, why: None, cause, at: self.now, has_visitors },
                ));
            }
            None => self.view.delete(&Key::DesiredNode(name(node))),
        }
    }

    /// The end of a node with all that runs there, confirmed by two sources.
    pub fn lose(&mut self, node: &str) {
        self.cut_off(node);
        let there = |id: &InstanceId| self.view.instances.get(id).is_some_and(|seen| seen.node == name(node));
        let gone: Vec<InstanceId> = self.processes.keys().filter(|id| there(id)).cloned().collect();
        for id in gone {
            self.processes.remove(&id);
        }
    }

    /// The same records, while the node's processes keep running.
    pub fn cut_off(&mut self, node: &str) {
        let cause = self.cause();
        let member = observed::Member {
            standing: regrow_model::Standing::Failed,
            incarnation: 1,
            address: "127.0.0.1:7946".into(),
            tags: BTreeMap::new(),
            agent: true,
            worker: false,
            listing: None,
            by: name("n1"),
            why: "lost".into(),
            since: self.now,
            confirmed: Some(self.now),
            overruled: false,
            cause,
        };
        self.view.delete(&Key::Node(name(node)));
        self.put(Record::Member(name(node), Box::new(member)));
        let there = |id: &InstanceId| self.view.instances.get(id).is_some_and(|seen| seen.node == name(node));
        let gone: Vec<InstanceId> = self.processes.keys().filter(|id| there(id)).cloned().collect();
        for id in gone {
            let found = self.view.endpoints.iter().find_map(|(service, all)| Some((service.clone(), all.get(&id)?)));
            let Some((service, endpoint)) = found else { continue };
            let down = observed::Endpoint { state: EndpointState::Down, ..observed::Endpoint::clone(endpoint) };
            self.put(Record::Endpoint(service, id, Box::new(down)));
        }
    }

    /// Where the instances of a group that serve are, by slot.
    pub fn places(&self, group: &str) -> String {
        let all = self.view.assignments_of(&name(group)).filter(|(id, _)| self.serves(id));
        all.map(|(_, assignment)| assignment.node.to_string()).collect::<Vec<_>>().join(" ")
    }

    /// A service `web` with one check, and a group `web` of `sleep` in it, as `changes` says otherwise.
    pub fn web(changes: Value) -> World {
        let mut world = World::new();
        world.service("web", json!({"checks": [{"http": "/", "fall": 1}]}));
        world.group("web", changes);
        world
    }

    pub fn cause(&mut self) -> CauseId {
        self.salt += 1;
        CauseId::new(self.now, self.salt)
    }

    pub fn put(&mut self, record: Record) {
        let revision = Revision(self.view.revision.0 + 1);
        self.view.put(record, revision);
    }

    pub fn service(&mut self, service: &str, spec: Value) {
        let spec = serde_json::from_value(spec).expect("a service's spec");
        let cause = self.cause();
        self.put(Record::DesiredService(name(service), desired::Service { spec, cause }));
    }

    pub fn group(&mut self, group: &str, changes: Value) {
        let mut spec = json!({
            "service": group, "size": 3, "provider": "process", "command": ["v1", "${PORT}"], "drain": "0s",
        });
        let fields = changes.as_object().expect("an object").clone();
        spec.as_object_mut().expect("an object").extend(fields);
        if spec["service"].is_null() {
            spec.as_object_mut().expect("an object").remove("service");
        }
        let spec: spec::Group = serde_json::from_value(spec).expect("a group's spec");
        let (root, cause) = ("/srv".into(), self.cause());
        let wanted = desired::Group {
            spec,
            root,
            real_root: None,
            pinned: None,
            replace: 0,
            cause,
            secrets: Default::default(),
        };
        self.put(Record::DesiredGroup(name(group), Box::new(wanted)));
    }

    pub fn job(&mut self, job: &str, spec: Value) {
        let (spec, cause) = (serde_json::from_value(spec).expect("a job's spec"), self.cause());
        self.put(Record::DesiredJob(name(job), Box::new(desired::Job { spec, root: "/srv".into(), cause })));
    }

    pub fn template(&mut self, template: &str, services: &[&str]) {
        let spec = serde_json::from_value(json!({"source": "a", "destination": "b"})).expect("a template's spec");
        let cause = self.cause();
        let wanted = desired::Template {
            spec,
            root: "/srv".into(),
            real_root: None,
            sources: Vec::new(),
            cause,
            secrets: Default::default(),
        };
        self.put(Record::DesiredTemplate(name(template), Box::new(wanted)));
        let services = services.iter().map(|service| (name(service), Revision::ZERO)).collect();
        let inputs = Inputs { services, ..Inputs::default() };
        self.load(&name(template), inputs);
    }

    fn load(&mut self, template: &Name, inputs: Inputs) {
        let digest = Digest::of([format!("{inputs:?}").as_bytes()]);
        let cause = self.cause();
        let set = Rendered { digest, inputs, at: self.now, cause };
        let status = observed::Template { written: Some(set.clone()), loaded: Some(set), ..Default::default() };
        self.put(Record::Template(template.clone(), name("n1"), Box::new(status)));
    }

    /// The template's guard refuses the newest state of a service.
    pub fn refuse(&mut self, template: &str, service: &str) {
        let key = (name(template), name("n1"));
        let mut status = observed::Template::clone(&self.view.template_status[&key]);
        let index = self.view.revision_of(&Key::Service(name(service)));
        status.problem = Some(observed::Problem {
            stage: observed::Stage::Guard,
            reason: "would be empty".into(),
            input: format!("service/{service}"),
            since: self.now,
            failures: 1,
            retry_at: self.now,
            inputs: Inputs { services: [(name(service), index)].into(), ..Inputs::default() },
            digest: None,
            cause: self.cause(),
            kind: None,
        });
        self.put(Record::Template(key.0, key.1, Box::new(status)));
    }

    pub fn governor(&mut self, governor: Value) {
        let cause = self.cause();
        self.put(Record::Cluster(Box::new(desired::Cluster {
            governor: serde_json::from_value(governor).expect("a governor's spec"),
            ..desired::Cluster::of(&spec::Spec::empty(&name("shop")), "/srv", cause, self.now)
        })));
    }

    pub fn pause(&mut self, until: Option<Time>) {
        let cause = self.cause();
        self.put(Record::Pause(desired::Pause { why: "night".into(), until, cause, at: self.now }));
    }

    pub fn halt(&mut self) {
        let cause = self.cause();
        self.put(Record::Halt(desired::Halt { cause, at: self.now }));
    }

    /// How far a group has come with its wanted version.
    pub fn standing(&self, group: &str) -> group::Progress {
        group::standing(&self.view, &crate::roster::Roster::of(&self.view), &name(group), self.now)
    }

    /// The plan of all planners, as the governor admits it.
    pub fn plan(&self) -> Plan {
        let mut plan = group::plan(&self.view, self.now);
        self.more_planners.iter().for_each(|planner| plan.merge(planner(&self.view, self.now)));
        plan.merge(crate::network::plan(&self.view, self.now));
        let nodes: BTreeSet<Name> = self.view.nodes.keys().cloned().chain([name("n1")]).collect();
        for node in nodes.iter().filter(|node| !self.view.is_lost(node)) {
            plan.merge(image::plan(&self.view, node, self.now));
            plan.merge(instance::plan(&self.view, node, self.now));
        }
        admit(&self.view, self.now, plan)
    }

    /// Carries out one plan, one action an object, as `fate` says of each, and gives back whether any was.
    pub fn round(&mut self, mut fate: impl FnMut(&Planned) -> Fate) -> (Plan, bool) {
        let plan = self.plan();
        let mut busy = BTreeSet::new();
        let mut moved = false;
        for planned in &plan.actions {
            let node = match &planned.action {
                Action::FindDocker { node } | Action::Pull { node, .. } => Some(node),
                _ => None,
            };
            let fate = if busy.insert((node, &planned.object)) { fate(planned) } else { Fate::Left };
            if fate != Fate::Left {
                self.carry_out(planned, fate);
                moved = true;
            }
        }
        (plan, moved)
    }

    fn carry_out(&mut self, planned: &Planned, fate: Fate) {
        self.check_disruption(planned);
        let outcome = match &planned.action {
            Action::Record { changes } => {
                let (changes, events) = (changes.clone(), planned.events.clone());
                return self.commit(Recorded { changes, events });
            }
            Action::PrepareData { check } => {
                if fate == Fate::Done {
                    self.prepare_data(check);
                }
                return;
            }
            Action::Start { instance, incarnation, workload, listen, .. } => {
                self.commit(Recorded { changes: planned.intent.clone(), events: planned.events.clone() });
                self.start(instance, *incarnation, &workload.command()[0], listen)
            }
            Action::Stop { instance, incarnation, .. } => {
                self.commit(Recorded { changes: planned.intent.clone(), events: planned.events.clone() });
                if self.processes.get(instance).is_some_and(|(life, _)| life == incarnation) {
                    self.processes.remove(instance);
                }
                Outcome::Stopped { exit: self.exit(15) }
            }
            Action::FindDocker { node } => return self.pulled(node, planned, !self.no_docker.contains(node)),
            Action::Pull { node, image, .. } => {
                let fails = self.no_image.contains(&(node.clone(), image.clone()));
                return self.pulled(node, planned, !fails);
            }
            other => panic!("these planners never want to {}", other.verb()),
        };
        if fate == Fate::Done {
            let id = planned.object.instance_id().expect("an instance");
            let node = self.view.instances[&id].node.clone();
            let recorded = instance::outcome(&self.view, &node, planned, &outcome, self.now);
            self.commit(recorded);
        }
    }

    /// Every location has files here. The simulator has disks that fail.
    fn prepare_data(&mut self, check: &DataCheck) {
        let found = FoundData {
            content: Content::Files,
            marking: Marking::Unsupported,
            file_system: Default::default(),
            changed_at: None,
            is_first_start: false,
        };
        let locations = check.locations.iter();
        let datasets =
            locations.map(|(location, expected)| identify(check, &location.name, expected, &found, self.now));
        let outcome = Outcome::DataPrepared { datasets: datasets.collect() };
        self.commit(crate::instance::data_outcome(&self.view, check, &outcome, self.now));
    }

    fn pulled(&mut self, node: &Name, planned: &Planned, succeeds: bool) {
        let error = || WorldError { kind: WorldErrorKind::NotFound, text: format!("cannot {}", planned.action.verb()) };
        let outcome = if succeeds { Outcome::Ready } else { Outcome::Failed { stage: None, error: error() } };
        let recorded = image::outcome(&self.view, node, planned, &outcome, self.now);
        self.commit_if_any(recorded);
    }

    fn start(&mut self, id: &InstanceId, life: u64, program: &str, listen: &Option<(String, u16)>) -> Outcome {
        let taken = listen.as_ref().is_some_and(|(_, port)| self.foreign_ports.contains(port));
        let kind = self.refused.get(program).copied().or(taken.then_some(WorldErrorKind::PortInUse));
        if let Some(kind) = kind {
            let text = format!("{program}: {kind:?}");
            return Outcome::Failed { stage: None, error: WorldError { kind, text } };
        }
        let there = self.processes.get(id).copied();
        assert!(there.is_none_or(|(old, _)| old == life), "two lives of {id} at once");
        let pid = there.map_or(self.salt as u32 + 100, |(_, pid)| pid);
        self.salt += 1;
        self.processes.insert(id.clone(), (life, pid));
        Outcome::Started { handle: Handle::Process(ProcessId { pid, start_ticks: 1 }), adopted: there.is_some() }
    }

    fn exit(&self, signal: i32) -> Exit {
        Exit { code: None, signal: Some(signal), at: self.now, reason: None, tail: String::new() }
    }

    /// The property that comes first: what is taken away on purpose leaves the floor.
    fn check_disruption(&self, planned: &Planned) {
        let Some(disruption) = planned.disrupts.as_ref().filter(|_| self.view.halt.is_none()) else { return };
        let Some(group) = self.view.groups.get(&disruption.group) else { return };
        assert!(self.view.pause.is_none(), "{} while paused", planned.why);
        let serving = |id: &InstanceId| self.view.assignments[id].goal == desired::Goal::Run && self.serves(id);
        if serving(&disruption.instance) {
            let left = self.view.assignments_of(&disruption.group).filter(|(id, _)| serving(id)).count() - 1;
            let floor = group.spec.floor();
            assert!(left >= floor as usize, "{} leaves {left} of {floor}", planned.why);
        }
    }

    /// It serves as the records say it, by the rules of whichever version it is of.
    pub fn serves(&self, id: &InstanceId) -> bool {
        let endpoint = self.view.endpoints.values().find_map(|all| all.get(id));
        let running = self.view.instances.get(id).is_some_and(|instance| instance.phase == Phase::Running);
        running && endpoint.is_none_or(|endpoint| endpoint.state == EndpointState::Passing)
    }

    pub fn commit(&mut self, recorded: Recorded) {
        let revision = Revision(self.view.revision.0 + 1);
        let mut touched = BTreeSet::new();
        let mut indexed = BTreeSet::new();
        for change in &recorded.changes {
            match change.key() {
                Key::Endpoint(service, _) => drop(touched.insert(service)),
                Key::Service(service) => drop(indexed.insert(service)),
                _ => {}
            }
        }
        assert_eq!(touched, indexed, "an endpoint is written with its service's index");
        for change in recorded.changes {
            match change {
                // Through JSON, as in the store.
                Change::Put(record) => {
                    let key = record.key().to_string();
                    self.view.apply(&key, Some(&record.to_json()), revision).expect("a record fits its key");
                }
                Change::Delete(key) => self.view.delete(&key),
            }
        }
        recorded.events.into_iter().for_each(|event| self.tell(event));
    }

    /// A start of the agent: it goes on after a halt, and sees what has ended in between.
    pub fn restart(&mut self) {
        self.view.halt = None;
        let before = &self.view.nodes[&name("n1")].value;
        let node = observed::Node { since: self.now, ..observed::Node::clone(before) };
        self.put(Record::Node(name("n1"), Box::new(node)));
        for (id, seen) in BTreeMap::clone(&self.view.instances) {
            let there = self.processes.get(&id).is_some_and(|(life, _)| *life == seen.incarnation);
            if seen.phase == Phase::Running && !there {
                let (exit, cause) = (self.exit(9), self.cause());
                let recorded =
                    instance::exited(&self.view, &name("n1"), &id, seen.incarnation, &exit, self.now, &cause);
                self.commit(recorded);
            }
        }
    }

    fn tell(&mut self, draft: Draft) {
        let event_id = EventId::new(self.now, self.events.len() as u32, &name("n1"));
        let Draft { kind, object, message, detail, cause } = draft;
        let event = Event { at: self.now, node: name("n1"), kind, object, message, detail, cause };
        self.view.put(Record::Event(event_id.clone(), Box::new(event.clone())), self.view.revision);
        self.events.push((event_id, event));
    }

    /// The end of a process that nobody asked for.
    pub fn kill(&mut self, instance: &InstanceId) {
        self.end(instance, &self.exit(9));
    }

    /// A process exits by itself.
    pub fn finish(&mut self, instance: &InstanceId, code: i32) {
        self.end(instance, &Exit { code: Some(code), signal: None, ..self.exit(0) });
    }

    fn end(&mut self, instance: &InstanceId, exit: &Exit) {
        let Some((life, _)) = self.processes.remove(instance) else { return };
        let cause = self.cause();
        let node = self.view.instances[instance].node.clone();
        let recorded = instance::exited(&self.view, &node, instance, life, exit, self.now, &cause);
        self.commit(recorded);
    }

    /// Programs end, checks run once, templates load: what the world does between two plans. Gives back whether
    /// anything changed.
    pub fn live(&mut self) -> bool {
        let before = self.view.revision;
        let command = |world: &World, id: &InstanceId| {
            world
                .view
                .assignments
                .get(id)
                .map(|assignment| assignment.workload.command()[0].clone())
                .unwrap_or_default()
        };
        for instance in self.processes.keys().cloned().collect::<Vec<_>>() {
            if self.crashing.contains(&command(self, &instance)) {
                self.kill(&instance);
            }
        }
        let all: Vec<_> = self.view.nodes.keys().flat_map(|node| targets(&self.view, node)).collect();
        for target in all {
            let fails = self.sick.contains(&target.instance) || self.broken.contains(&command(self, &target.instance));
            let result = Checked {
                service: &target.service,
                instance: &target.instance,
                incarnation: target.incarnation,
                check: &target.checks[0].label(),
                passing: !fails,
                output: if fails { "500 oh no" } else { "200 OK" },
            };
            let cause = self.cause();
            let node = self.view.assignments[&target.instance].node.clone();
            let recorded = self.health.checked(&self.view, &node, &result, self.now, &cause);
            self.commit_if_any(recorded);
            if let Some(check) = &self.view.services[&target.service].spec.primary {
                let passing = self.primaries.contains(&target.instance);
                let result = Checked { check: &check.label(), passing, ..result };
                let recorded = self.health.checked(&self.view, &node, &result, self.now, &cause);
                self.commit_if_any(recorded);
            }
        }
        for ((template, _), status) in self.view.template_status.clone() {
            let Some(set) = status.loaded.as_ref().filter(|_| self.loading) else { continue };
            let newest = |service: &Name| self.view.revision_of(&Key::Service(service.clone()));
            let services = set.inputs.services.keys().map(|service| (service.clone(), newest(service))).collect();
            if services != set.inputs.services {
                self.load(&template, Inputs { services, ..Inputs::default() });
            }
        }
        self.view.revision != before
    }

    fn commit_if_any(&mut self, recorded: Recorded) {
        if recorded != Recorded::default() {
            self.commit(recorded);
        }
    }

    /// Plans and lives until nothing changes; gives back the last plan.
    pub fn settle(&mut self) -> Plan {
        for _ in 0..ROUNDS_MAX {
            let (plan, moved) = self.round(|_| Fate::Done);
            if !self.live() && !moved {
                return plan;
            }
        }
        panic!("does not settle:\n{}", lines(&self.plan()));
    }

    /// Lets `length` pass, looking again whenever a plan asks for it.
    pub fn pass(&mut self, length: Duration) -> Plan {
        let end = self.now.after(length);
        for _ in 0..ROUNDS_MAX {
            let plan = self.settle();
            if self.now >= end {
                return plan;
            }
            self.now = plan.recheck_at.filter(|at| *at > self.now).map_or(end, |at| at.min(end));
        }
        panic!("asks to look again all the time:\n{}", lines(&self.plan()));
    }

    pub fn told(&self, kind: EventKind) -> Vec<String> {
        let told = self.events.iter().filter(|(_, event)| event.kind == kind);
        told.map(|(_, event)| format!("{}: {}", event.object, event.message)).collect()
    }

    /// Slots with life, first word of the command, and port of what serves.
    pub fn serving(&self) -> Vec<String> {
        let serving = self.view.assignments.iter().filter(|(id, _)| self.serves(id));
        serving
            .map(|(id, wanted)| {
                format!("{id} {} {} :{}", wanted.incarnation, wanted.workload.command()[0], wanted.port)
            })
            .collect()
    }
}

/// A plan as lines: what is to be done and why, then what is held.
pub fn lines(plan: &Plan) -> String {
    let mut out = String::new();
    for planned in &plan.actions {
        let disrupts = if planned.disrupts.is_some() { " (disrupts)" } else { "" };
        out.push_str(&format!("{} {}: {}{disrupts}\n", planned.action.verb(), planned.object, planned.why));
    }
    for held in &plan.held {
        let rule = serde_json::to_value(held.rule).expect("a rule");
        out.push_str(&format!("held {}: {} [{}] {}\n", held.object, held.what, rule.as_str().unwrap_or(""), held.why));
    }
    out
}
