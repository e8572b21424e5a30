//! A node: its agent, and the processes that it runs.

use super::network::Opinion;
use super::proxy::Proxy;
use super::sickness::Sickness;
use super::watchdog::Watchdog;
use super::worker::Uplink;
use super::{BEAT, CHECKS, Fleet, LEASE, Step};
use crate::seam::Operation;
use crate::spec_generator::name;
use crate::volumes::Volumes;
use regrow_control::reconcile::{CommitError, Input, Output, Reconciler, Ticket};
use regrow_control::workers::{Feeds, SilenceWatch};
use regrow_model::data::DataLocation;
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::Node;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::plan::CheckTarget;
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{Action, Found, Handle, InstanceId, Name, Observation, Outcome, Peers, Resources, Revision, Time};
use regrow_plan::{StoreChange, Transaction};
use regrow_scheduler::instance;
use regrow_scheduler::lifecycle::at_most_one;
use regrow_scheduler::member::failover::Candidate;
use std::collections::BTreeMap;
use std::time::Duration;

/// The last life of a slot on a node.
#[derive(Clone, Debug)]
pub(super) struct Life {
    pub(super) incarnation: u64,
    pub(super) process: ProcessId,
    pub(super) exit: Option<Exit>,
    pub(super) alive: bool,
    pub(super) data: Vec<DataLocation>,
}

#[derive(Debug)]
pub(super) struct Host {
    pub(super) name: Name,
    /// The machine has power.
    pub(super) up: bool,
    pub(super) paused: bool,
    /// Its Docker answers.
    pub(super) docker: bool,
    /// It reaches the registry.
    pub(super) registry: bool,
    pub(super) memory_mib: u64,
    pub(super) sickness: Option<Sickness>,
    pub(super) watchdog: Watchdog,
    pub(super) proxy: Proxy,
    pub(super) volumes: Volumes,
    pub(super) agent: Option<Reconciler>,
    /// `None` on a control node.
    pub(super) uplink: Option<Uplink>,
    /// Of a control node, the feeds of its workers.
    pub(super) feeds: Feeds,
    pub(super) silence: SilenceWatch<Duration>,
    /// Which of its agents this is.
    pub(super) life: u64,
    pub(super) started: Time,
    pub(super) slots: BTreeMap<InstanceId, Life>,
    pub(super) lease: Option<Time>,
    pub(super) silent_since: BTreeMap<Candidate, Time>,
    pub(super) incarnation: u32,
    pub(super) opinions: BTreeMap<usize, Opinion>,
    pub(super) told_members: Option<Peers>,
    led: Option<Revision>,
    /// The revision at which its plans from the index and from a scan were last compared.
    compared: Revision,
    undelivered: Vec<StoreChange>,
    pub(super) delivering: bool,
    wakes_at: Option<Time>,
    targets: Vec<CheckTarget>,
    pids: u32,
}

impl Host {
    pub(super) fn new(number: usize, memory_mib: u64) -> Host {
        Host {
            name: name(&format!("n{}", number + 1)),
            up: true,
            paused: false,
            docker: true,
            registry: true,
            memory_mib,
            sickness: None,
            watchdog: Watchdog::default(),
            proxy: Proxy::default(),
            volumes: Volumes::default(),
            agent: None,
            uplink: None,
            feeds: Feeds::default(),
            silence: SilenceWatch::default(),
            life: 0,
            started: Time(0),
            slots: BTreeMap::new(),
            lease: None,
            silent_since: BTreeMap::new(),
            incarnation: 0,
            opinions: BTreeMap::new(),
            told_members: None,
            led: None,
            compared: Revision::ZERO,
            undelivered: Vec::new(),
            delivering: false,
            wakes_at: None,
            targets: Vec::new(),
            pids: 0,
        }
    }

    /// The record that its agent writes.
    pub(super) fn record(&self, number: usize) -> Node {
        let capacity = Some(Resources { memory_mib: self.memory_mib, millicpus: 2_000 });
        let address = format!("10.0.0.{}", number + 1);
        Node {
            address,
            version: "1".to_owned(),
            since: self.started,
            capacity,
            worker: self.uplink.is_some(),
            ..Node::default()
        }
    }

    /// Whether it answers gossip.
    pub(super) fn gossips(&self) -> bool {
        self.is_running() && self.uplink.is_none()
    }

    pub(super) fn is_running(&self) -> bool {
        self.agent.is_some() && !self.paused
    }
}

impl Fleet<'_> {
    /// Starts an agent, if the machine has power and the store is there.
    pub(super) fn start_agent(&mut self, host: usize) {
        if !self.hosts[host].up || self.hosts[host].agent.is_some() {
            return;
        }
        let now = self.timeline.now();
        let content = if self.hosts[host].paused {
            None
        } else if self.is_worker(host) {
            self.hosts[host].started = now;
            self.connect(host, true)
        } else {
            self.network.store[host].then(|| self.store.content())
        };
        let Some((changes, revision)) = content else {
            return self.timeline.plan(Duration::from_secs(1), Step::Start { host });
        };
        let one = &mut self.hosts[host];
        one.life += 1;
        (one.started, one.wakes_at, one.delivering, one.told_members, one.led) = (now, None, false, None, None);
        one.undelivered.clear();
        one.opinions.clear();
        one.incarnation += 1;
        one.lease = Some(now.after(LEASE));
        one.watchdog.deadline = now.after(LEASE);
        let record = one.record(host);
        let mut reconciler = Reconciler::new(one.name.clone(), record, BTreeMap::new());
        reconciler.input(Input::Changed { changes, revision }, now);
        let found = one.slots.iter().map(|(instance, life)| Found {
            instance: instance.clone(),
            incarnation: life.incarnation,
            handle: life.alive.then_some(Handle::Process(life.process)),
            exit: life.exit.clone(),
        });
        let found = found.collect();
        reconciler.input(Input::Adopted { found, loaded: BTreeMap::new(), written: BTreeMap::new() }, now);
        one.agent = Some(reconciler);
        let (life, name) = (one.life, one.name.clone());
        self.note(|| format!("the agent of {name} starts"));
        self.timeline.plan(Duration::ZERO, Step::Beat { host, life });
        self.timeline.plan(CHECKS, Step::Check { host, life });
        self.poll(host);
    }

    /// The agent dies; what it ran goes on.
    pub(super) fn kill_agent(&mut self, host: usize) {
        self.hosts[host].agent = None;
        self.hosts[host].targets.clear();
        self.hosts[host].feeds = Feeds::default();
        self.hosts[host].silence = SilenceWatch::default();
    }

    fn is(&self, host: usize, life: u64) -> bool {
        self.hosts[host].life == life && self.hosts[host].agent.is_some()
    }

    pub(super) fn tell(&mut self, host: usize, life: u64, input: Input) {
        if !self.is(host, life) {
            return;
        }
        let Some(input) = self.seam.tell(input) else { return };
        let now = self.timeline.now();
        if let Host { agent: Some(agent), feeds, silence, .. } = &mut self.hosts[host] {
            let keys: Vec<Key> = match &input {
                Input::Changed { changes, .. } if !silence.is_empty() => {
                    changes.iter().filter_map(|change| Key::parse(&change.key)).collect()
                }
                _ => Vec::new(),
            };
            keys.iter().for_each(|key| feeds.note(agent.view(), key));
            agent.input(input, now);
            keys.iter().for_each(|key| feeds.note(agent.view(), key));
        }
        self.flush_feeds(host);
        self.poll(host);
    }

    pub(super) fn wake(&mut self, host: usize, life: u64) {
        if self.is(host, life) {
            self.hosts[host].wakes_at = None;
            self.poll(host);
        }
    }

    fn poll(&mut self, host: usize) {
        let now = self.timeline.now();
        let Host { agent: Some(agent), watchdog, name, compared, .. } = &mut self.hosts[host] else { return };
        watchdog.instances = at_most_one::on_node(agent.view(), name);
        let same = crate::properties::same_plans(agent, now);
        let outputs = agent.poll(now);
        if std::mem::replace(compared, agent.view().revision) != agent.view().revision {
            let [indexed, scanned] = instance::plan_both_ways(agent.view(), name, now);
            assert_eq!(indexed, scanned, "{name} plans differently from the index of its instances");
        }
        let frozen = agent.held().iter().any(|held| held.rule == regrow_model::plan::Rule::Freeze);
        self.tally.frozen += u32::from(frozen);
        if let Err(what) = same {
            self.breaks(super::Rule::Plans, what);
        }
        for output in outputs {
            self.follow(host, output);
        }
        let life = self.hosts[host].life;
        let Some(agent) = &self.hosts[host].agent else { return };
        if let Some(at) = agent.wake_at().map(|at| at.max(now.after(Duration::from_millis(1))))
            && self.hosts[host].wakes_at.is_none_or(|planned| at < planned)
        {
            self.hosts[host].wakes_at = Some(at);
            self.timeline.plan_at(at, Step::Wake { host, life });
        }
    }

    fn follow(&mut self, host: usize, output: Output) {
        let life = self.hosts[host].life;
        match output {
            Output::Commit { ticket, transaction } => {
                self.judge_decision(host, &transaction);
                let transaction = self.seam.commit(self.store.truth(), transaction);
                self.judge_switchovers(host, &transaction);
                let delay = self.rng.millis(0, 8);
                self.timeline.plan(delay, Step::Commit { host, life, ticket, transaction });
            }
            Output::Act { ticket, action, .. } => {
                let delay = self.rng.millis(1, 60);
                match self.seam.act(action) {
                    Operation::Do(actions) => {
                        for action in actions {
                            self.timeline.plan(delay, Step::Act { host, life, ticket, action });
                        }
                    }
                    Operation::Claim(outcome) => {
                        let input = Box::new(Input::Ended { ticket, outcome });
                        self.timeline.plan(delay, Step::Tell { host, life, input });
                    }
                }
            }
            Output::Check(targets) => self.hosts[host].targets = targets,
            // A node that is to be drained may not be there, and a report may not reach the store.
            Output::Answer { ticket, result } => {
                assert!(
                    result.is_ok() || [super::DRAIN, super::REPORT].contains(&ticket),
                    "the spec is good: {result:?}"
                );
            }
            Output::BadRecord(error) => panic!("the reconciler cannot read a record of its own: {error}"),
        }
    }

    /// The store takes a commit in, or refuses it.
    pub(super) fn take_in(&mut self, host: usize, life: u64, ticket: Ticket, transaction: Transaction) {
        let fenced = transaction.fence.is_none_or(|term| self.leader == Some((host, term)));
        // What is put under a lease that has ended is refused.
        let leased = !transaction.changes.iter().any(|change| matches!(change, Change::Put(Record::Node(..))))
            || self.hosts[host].lease.is_some();
        let result = if self.is_worker(host) && leased {
            self.commit_of_worker(host, transaction)
        } else if !self.network.store[host] || !leased {
            Err(CommitError::Unavailable("the store does not answer".to_owned()))
        } else if !fenced || !self.store.holds(&transaction) {
            Err(CommitError::Conflict)
        } else {
            Ok(self.commit(host, transaction))
        };
        let delay = self.rng.millis(0, 8);
        let input = Box::new(Input::Committed { ticket, result });
        self.timeline.plan(delay, Step::Tell { host, life, input });
    }

    pub(super) fn commit(&mut self, host: usize, transaction: Transaction) -> Revision {
        self.judge_commit(host, &transaction);
        let name = self.hosts[host].name.clone();
        self.note(|| format!("{name} commits {}", said(&transaction)));
        self.write(transaction)
    }

    /// Writes, and has every agent told.
    pub(super) fn write(&mut self, transaction: Transaction) -> Revision {
        self.note_failed_proxies();
        let Ok(revision) = self.store.commit(transaction) else { return self.store.revision() };
        let (changes, _) = self.store.deliver();
        for host in 0..self.hosts.len() {
            if !self.is_worker(host) {
                self.hosts[host].undelivered.extend(changes.iter().cloned());
                self.plan_delivery(host);
            }
        }
        self.follow_releases();
        revision
    }

    pub(super) fn plan_delivery(&mut self, host: usize) {
        if self.hosts[host].delivering || self.hosts[host].agent.is_none() {
            return;
        }
        self.hosts[host].delivering = true;
        let delay = self.rng.millis(0, 15);
        let life = self.hosts[host].life;
        self.timeline.plan(delay, Step::Deliver { host, life });
    }

    pub(super) fn deliver(&mut self, host: usize, life: u64) {
        if !self.is(host, life) {
            return;
        }
        if self.is_worker(host) {
            return self.deliver_to_worker(host, life);
        }
        if !self.network.store[host] {
            return self.timeline.plan(Duration::from_millis(500), Step::Deliver { host, life });
        }
        self.hosts[host].delivering = false;
        let changes = std::mem::take(&mut self.hosts[host].undelivered);
        let revision = self.store.revision();
        self.tell(host, life, Input::Changed { changes, revision });
    }

    /// Keeps the lease alive, takes a new one where it has ended, and runs for leader.
    pub(super) fn beat(&mut self, host: usize, life: u64) {
        if !self.is(host, life) {
            return;
        }
        if self.is_worker(host) {
            return self.beat_of_worker(host, life);
        }
        self.timeline.plan(BEAT, Step::Beat { host, life });
        self.examine_disk(host, life);
        if !self.network.store[host] {
            return;
        }
        let now = self.timeline.now();
        let lost = self.hosts[host].lease.is_none();
        self.hosts[host].lease = Some(now.after(LEASE));
        self.hosts[host].watchdog.deadline = now.after(LEASE);
        if lost {
            let node = self.hosts[host].record(host);
            let changes = vec![Change::Put(Record::Node(self.hosts[host].name.clone(), Box::new(node)))];
            self.write(Transaction { changes, ..Transaction::default() });
        }
        if self.leader.is_none() {
            self.terms += 1;
            self.leader = Some((host, Revision(self.terms)));
        }
        let led = self.leader.filter(|(leader, _)| *leader == host).map(|(_, term)| term);
        if self.hosts[host].led != led {
            self.hosts[host].led = led;
            let name = self.hosts[host].name.clone();
            self.note(|| format!("{name} leads: {led:?}"));
            self.tell(host, life, Input::Led(led));
        }
    }

    pub(super) fn act(&mut self, host: usize, life: u64, ticket: Ticket, action: &Action) {
        let now = self.timeline.now();
        if !self.hosts[host].up || self.hosts[host].life != life {
            return;
        }
        match action {
            Action::Start { instance, .. } => self.judge_start(host, instance),
            Action::Stop { instance, incarnation, .. } => self.judge_stop(host, instance, *incarnation),
            _ => {}
        }
        let one = &mut self.hosts[host];
        let failed = |kind| Outcome::Failed { stage: None, error: WorldError { kind, text: format!("{kind:?}") } };
        let outcome = match action {
            Action::Start { instance, incarnation, at_most_once: true, .. }
                if let Some(slot) = one.slots.get(instance)
                    && slot.incarnation == *incarnation
                    && !slot.alive =>
            {
                let unseen = Exit { code: None, signal: None, at: now, reason: None, tail: String::new() };
                Outcome::Stopped { exit: slot.exit.clone().unwrap_or(unseen) }
            }
            Action::Start { .. } | Action::FindDocker { .. } | Action::Pull { .. } if !one.docker => {
                failed(WorldErrorKind::Unavailable)
            }
            Action::Start { .. } if one.sickness == Some(Sickness::DiskFull) => failed(WorldErrorKind::DiskFull),
            Action::Start { .. } if one.sickness == Some(Sickness::NoProgram) => failed(WorldErrorKind::NotFound),
            Action::Pull { .. } if !one.registry => failed(WorldErrorKind::Timeout),
            Action::PrepareData { check } => {
                let outcome = one.volumes.prepare(check, now);
                self.tally.refused_starts += u32::from(matches!(outcome, Outcome::Failed { .. }));
                outcome
            }
            Action::Start { data: Some(check), .. } if let Err(error) = one.volumes.verify(check) => {
                Outcome::Failed { stage: None, error }
            }
            Action::Start { workload, .. } if workload.command()[0] == super::edits::BROKEN => {
                failed(WorldErrorKind::NotFound)
            }
            Action::Start { instance, incarnation, workload, .. } => {
                let there = one.slots.get(instance).filter(|slot| slot.alive && slot.incarnation == *incarnation);
                let (process, adopted) = match there {
                    Some(slot) => (slot.process, true),
                    None => {
                        one.pids += 1;
                        (ProcessId { pid: one.pids, start_ticks: u64::from(one.pids) }, false)
                    }
                };
                let data = workload.data_locations();
                let slot = Life { incarnation: *incarnation, process, exit: None, alive: true, data };
                one.slots.insert(instance.clone(), slot);
                Outcome::Started { handle: Handle::Process(process), adopted }
            }
            Action::Stop { instance, incarnation, .. } => {
                let exit = Exit { code: None, signal: Some(15), at: now, reason: None, tail: String::new() };
                if let Some(slot) = one.slots.get_mut(instance).filter(|slot| slot.incarnation == *incarnation) {
                    (slot.alive, slot.exit) = (false, Some(exit.clone()));
                }
                Outcome::Stopped { exit }
            }
            Action::FindDocker { .. } | Action::Pull { .. } => Outcome::Ready,
            other => panic!("a fleet has no templates, and is to {}", other.verb()),
        };
        let name = one.name.clone();
        self.note(|| format!("{name} does {}", crate::cluster::acted(action)));
        if matches!(outcome, Outcome::Started { adopted: false, .. }) {
            self.use_data(host, action);
            self.run_app_program(host, action);
        }
        self.tell(host, life, Input::Ended { ticket, outcome });
    }

    pub(super) fn check(&mut self, host: usize, life: u64) {
        if !self.is(host, life) {
            return;
        }
        self.timeline.plan(CHECKS, Step::Check { host, life });
        for target in self.hosts[host].targets.clone() {
            let slot = self.hosts[host].slots.get(&target.instance);
            let passing = slot.is_some_and(|slot| slot.alive && slot.incarnation == target.incarnation);
            for check in &target.checks {
                let passing =
                    passing && self.replication.as_ref().is_none_or(|program| program.passes(check, host, &target));
                let (service, instance, incarnation) =
                    (target.service.clone(), target.instance.clone(), target.incarnation);
                let (check, output) = (check.label(), if passing { "200" } else { "refused" }.to_owned());
                let seen = Observation::Checked { service, instance, incarnation, check, passing, output };
                self.tell(host, life, Input::Seen(seen));
            }
        }
    }
}

fn said(transaction: &Transaction) -> String {
    let line = |change: &Change| match change {
        Change::Put(Record::Event(_, event)) => format!("[{} {}: {}]", event.kind, event.object, event.message),
        Change::Put(Record::Member(name, next)) => {
            let (confirmed, overruled) = (next.confirmed.is_some(), next.overruled);
            format!("member {name} {:?} life {} {confirmed} {overruled}", next.standing, next.incarnation)
        }
        Change::Put(Record::Assignment(id, next)) => {
            format!("assign {id} life {} {:?} to {}", next.incarnation, next.goal, next.node)
        }
        Change::Put(Record::Instance(id, next)) => {
            format!("instance {id} life {} {:?} on {}", next.incarnation, next.phase, next.node)
        }
        Change::Put(Record::Endpoint(_, id, next)) => {
            format!("endpoint {id} life {} {:?} on {}", next.incarnation, next.state, next.node)
        }
        Change::Put(Record::Data(id, next)) => format!("data of {id} {:?} on {}", next.state, next.node),
        Change::Put(record) => format!("put {}", record.key()),
        Change::Delete(key) => format!("delete {key}"),
    };
    transaction.changes.iter().map(line).collect::<Vec<_>>().join("; ")
}
