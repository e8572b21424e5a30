//! Measures the leader's reconciler in a large cluster, with one group of 20 instances for each node.
//!
//! `cargo run --release -p regrow-control --example scale -- 1000` prints one JSON object for so many nodes: the milliseconds
//! spent in the reconciler, including the parsing of records. The store and the other nodes are simulated, and not counted.

#![expect(clippy::print_stdout, clippy::disallowed_types, reason = "a measuring program has a clock and an output")]

use regrow_control::reconcile::{Command, Input, Output, Reconciler, Ticket};
use regrow_model::desired::{Assignment, Goal};
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Endpoint, EndpointState, Instance, Member, Node, Phase, Service};
use regrow_model::{CauseId, Event, EventId, InstanceId, Name, Peer, Peers, Ref, Revision, Standing, Time};
use regrow_plan::StoreChange;
use regrow_scheduler::lifecycle::at_most_one;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::hint::black_box;
use std::time::{Duration, Instant};

const GROUP_SIZE: usize = 20;
const RESTARTS: usize = 500;
/// Commits that the store answers at once under load.
const BATCH: usize = 50;

fn main() {
    let nodes: usize = std::env::args().nth(1).map_or(1_000, |count| count.parse().expect("a number of nodes"));
    let mut cluster = Cluster::new();
    (0..=nodes).for_each(|number| cluster.join(number));
    let join_all = cluster.take_ms();

    cluster.wait(Duration::from_secs(60));
    cluster.feed([Input::Asked { ticket: Ticket(1), command: Box::new(spec(nodes)) }]);
    cluster.run(BATCH);
    let place_all = cluster.take_ms();
    cluster.assert_healthy();

    for number in 0..RESTARTS {
        let slot = u32::try_from(number / nodes % GROUP_SIZE).expect("small");
        let id = InstanceId { group: name(&format!("g{}", number % nodes)), slot };
        let assignment = cluster.leader.view().assignments[&id].clone();
        cluster.report(&id, &assignment, Phase::Exited, EndpointState::Down);
        cluster.run(1);
    }
    let restart = cluster.take_ms() / RESTARTS as f64;
    cluster.assert_healthy();

    cluster.join(nodes + 1);
    let join_one = cluster.take_ms();
    cluster.stops = 0;
    cluster.wait(Duration::from_secs(60));
    cluster.assert_healthy();
    let figures = json!({
        "nodes": nodes,
        "join_all_ms": join_all,
        "place_all_ms": place_all,
        "restart_ms": restart,
        "join_one_more_ms": join_one,
        "rebalance_ms": cluster.take_ms(),
        "rebalance_stops": cluster.stops,
    });
    println!("{figures}");
}

/// A leader without instances, a store that refuses nothing, and nodes on which everything starts.
struct Cluster {
    leader: Reconciler,
    peers: Peers,
    /// Commits on their way to the store; those of the leader have a ticket.
    commits: VecDeque<(Option<Ticket>, Vec<Change>)>,
    revision: Revision,
    events: u32,
    stops: u32,
    now: Time,
    spent: Duration,
}

impl Cluster {
    fn new() -> Cluster {
        let mut cluster = Cluster {
            leader: Reconciler::new(name("n0"), Node::default(), BTreeMap::new()),
            peers: Peers::default(),
            commits: VecDeque::new(),
            revision: Revision::ZERO,
            events: 0,
            stops: 0,
            now: Time(1_000_000),
            spent: Duration::ZERO,
        };
        let adopted = Input::Adopted { found: Vec::new(), loaded: BTreeMap::new(), written: BTreeMap::new() };
        cluster.feed([Input::Led(Some(Revision::ZERO)), adopted]);
        cluster
    }

    fn join(&mut self, number: usize) {
        let (node, since) = (name(&format!("n{number}")), self.now);
        let address = format!("10.0.{}.{}", number / 250, number % 250);
        let member = Member {
            standing: Standing::Alive,
            incarnation: 1,
            address: format!("{address}:7946"),
            tags: BTreeMap::new(),
            agent: true,
            worker: false,
            listing: None,
            by: name("n0"),
            why: String::new(),
            since,
            confirmed: None,
            overruled: false,
            cause: CauseId::new(since, 0),
        };
        let peer = Peer {
            standing: Standing::Alive,
            suspect: false,
            quarantined: false,
            incarnation: 1,
            address: member.address.clone(),
            tags: BTreeMap::new(),
            since,
            why: String::new(),
            history: Vec::new(),
        };
        let record = Node { address, since, away: number == 0, ..Node::default() };
        self.write([Record::Node(node.clone(), Box::new(record)), Record::Member(node.clone(), Box::new(member))]);
        self.run(1);
        self.peers.by_name.insert(node, peer);
        self.feed([Input::Members(self.peers.clone())]);
    }

    fn wait(&mut self, length: Duration) {
        self.now = self.now.after(length);
        self.feed([]);
        self.run(BATCH);
    }

    /// Commits until nothing is left. The answers and the changes of each batch get a poll each.
    fn run(&mut self, batch: usize) {
        while !self.commits.is_empty() {
            self.now = self.now.after(Duration::from_millis(1));
            let (mut answers, mut changes) = (Vec::new(), Vec::new());
            for (ticket, commit) in self.commits.drain(..batch.min(self.commits.len())).collect::<Vec<_>>() {
                self.revision.0 += 1;
                answers.extend(ticket.map(|ticket| Input::Committed { ticket, result: Ok(self.revision) }));
                changes.extend(commit.iter().map(|change| self.store(change)));
            }
            self.feed(answers);
            self.feed([Input::Changed { changes, revision: self.revision }]);
        }
    }

    fn store(&mut self, change: &Change) -> StoreChange {
        if let Change::Put(Record::Assignment(id, assignment)) = change {
            self.obey(id, assignment);
        }
        let value = match change {
            Change::Put(record) => Some(record.to_json().into()),
            Change::Delete(_) => None,
        };
        StoreChange { key: change.key().to_string(), value, revision: self.revision }
    }

    fn obey(&mut self, id: &InstanceId, assignment: &Assignment) {
        match assignment.goal {
            Goal::Run if self.leader.view().is_healthy(id) => {}
            Goal::Run => {
                self.report(id, assignment, Phase::Running, EndpointState::Starting);
                self.report(id, assignment, Phase::Running, EndpointState::Passing);
            }
            Goal::Drain => self.report(id, assignment, Phase::Running, EndpointState::Draining),
            Goal::Stop => {
                self.stops += 1;
                self.report(id, assignment, Phase::Exited, EndpointState::Down);
            }
        }
    }

    fn report(&mut self, id: &InstanceId, assignment: &Assignment, phase: Phase, state: EndpointState) {
        let Assignment { node, incarnation, version, address, port, cause, .. } = assignment.clone();
        let (since, service) = (self.now, &id.group);
        let instance = Instance {
            node: node.clone(),
            incarnation,
            phase,
            version,
            handle: None,
            exit: None,
            error: None,
            awaits_data: false,
            hooks: BTreeMap::new(),
            since,
            cause: cause.clone(),
        };
        let endpoint = Endpoint {
            role: None,
            node: node.clone(),
            instance: id.clone(),
            incarnation,
            address,
            port,
            state,
            checks: BTreeMap::new(),
            canary: None,
            since,
            cause: cause.clone(),
        };
        let index = Service { cause: cause.clone(), at: since };
        let (object, message) = (Ref::instance(id), format!("{state:?}"));
        let event = Event { at: since, node, kind: EventKind::Started, object, message, detail: None, cause };
        self.events += 1;
        self.write([
            Record::Instance(id.clone(), Box::new(instance)),
            Record::Endpoint(service.clone(), id.clone(), Box::new(endpoint)),
            Record::Service(service.clone(), index),
            Record::Event(EventId::new(since, self.events, &event.node), Box::new(event)),
        ]);
    }

    fn write(&mut self, records: impl IntoIterator<Item = Record>) {
        self.commits.push_back((None, records.into_iter().map(Change::Put).collect()));
    }

    /// One round of an agent's loop.
    fn feed(&mut self, inputs: impl IntoIterator<Item = Input>) {
        let (start, leader) = (Instant::now(), &mut self.leader);
        inputs.into_iter().for_each(|input| leader.input(input, self.now));
        let outputs = leader.poll(self.now);
        black_box((leader.wake_at(), leader.is_halted(), leader.is_removed()));
        black_box(at_most_one::on_node(leader.view(), leader.node()));
        self.spent += start.elapsed();
        for output in outputs {
            match output {
                Output::Commit { ticket, transaction } => self.commits.push_back((Some(ticket), transaction.changes)),
                Output::Answer { result, .. } => drop(result.expect("the spec is applied")),
                Output::Act { .. } | Output::Check(_) | Output::BadRecord(_) => panic!("unexpected {output:?}"),
            }
        }
    }

    fn take_ms(&mut self) -> f64 {
        std::mem::take(&mut self.spent).as_micros() as f64 / 1_000.0
    }

    fn assert_healthy(&self) {
        let view = self.leader.view();
        assert!(view.groups.keys().all(|group| view.healthy(group).count() == GROUP_SIZE));
    }
}

fn spec(groups: usize) -> Command {
    let mut spec = json!({"cluster": "scale"});
    for name in (0..groups).map(|number| format!("g{number}")) {
        spec["services"][&name] = json!({"checks": [{"tcp": true}]});
        spec["groups"][&name] = json!({
            "service": name, "size": GROUP_SIZE, "provider": "process", "command": ["serve", "${PORT}"], "drain": "0s",
        });
    }
    let resolved =
        regrow_control::apply::resolve("/srv", &[("scale.yaml".to_owned(), format!("{spec:#}"))], &BTreeMap::new());
    Command::Apply(Box::new(resolved.expect("a valid spec")))
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}
