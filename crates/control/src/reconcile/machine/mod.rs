//! The reconciler itself.

mod alone;
mod planning;

pub use alone::Overlay;

use super::busy::{Busy, Cooling, Origin, Stage, backoff, own_time};
use super::cache::PlanCache;
use super::command::{Answer, Command, CommandError};
use super::plans::Plans;
use super::recorder::Recorder;
use super::scope::Scope;
use super::{CommitError, Input, Output, Snapshot, Ticket, boot, limits};
use crate::{backup, template};
use regrow_model::desired::{Goal, NodeGoal};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Node, Phase};
use regrow_model::process::Exit;
use regrow_model::view::Local;
use regrow_model::{
    Action, CauseId, Found, Handle, Held, InstanceId, Key, Kind, Name, Observation, Outcome, Plan, Planned, Recorded,
    Ref, Revision, Time, View, observed,
};
use regrow_plan::{Difference, StoreChange, Transaction};
use regrow_scheduler::{condition, data, image, instance, service};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The rules of the runtime; see the module's documentation.
#[derive(Debug)]
pub struct Reconciler {
    node: Name,
    record: Node,
    view: View,
    recorder: Recorder,
    health: service::Health,
    busy: BTreeMap<Ref, Busy>,
    tickets: BTreeMap<Ticket, Waiter>,
    next_ticket: u64,
    waiting: BTreeMap<Ref, Vec<Observation>>,
    asked: Vec<PendingCommand>,
    /// The revision that the latest command wrote. The next command waits until the view has it.
    commanded: Revision,
    cooling: Cooling,
    cache: PlanCache,
    /// The busy objects whose work is a decision for the cluster.
    deciding: BTreeSet<Ref>,
    /// Those of them that are new slots.
    creating: BTreeSet<Ref>,
    held: Vec<Held>,
    targets: service::TargetCache,
    adopted: bool,
    /// Where the leader's record of this node was created, while it leads.
    lead: Option<Revision>,
    /// What tells of this agent's start, until the store has it.
    arrival: Option<Planned>,
    /// Processes of this node whose records another node has taken over, and the chains in which that happened: to be
    /// stopped.
    superseded: BTreeMap<(InstanceId, u64), CauseId>,
    /// Instances whose newest state the store has refused.
    unrecorded: BTreeSet<InstanceId>,
    pruning: Option<Revision>,
    dirty: bool,
    recheck_at: Option<Time>,
    out: Vec<Output>,
}

/// Who waits for the answer to a commit or an action.
#[derive(Debug)]
enum Waiter {
    Object(Ref),
    PendingCommand(PendingCommand, Vec<Difference>),
    Prune,
}

/// A command on its way.
#[derive(Debug)]
struct PendingCommand {
    ticket: Ticket,
    command: Box<Command>,
    cause: CauseId,
    tries: u32,
    /// Worked out again when the view is newer than this.
    base: Option<Revision>,
}

/// How often a command is worked out again when the records change in between.
const COMMAND_TRIES_MAX: u32 = 16;

impl Reconciler {
    /// A reconciler for the node `name`, described by `record`, which knows nothing yet.
    pub fn new(name: Name, record: Node, environment: BTreeMap<String, String>) -> Reconciler {
        let local = Local { environment, ..Local::default() };
        Reconciler {
            recorder: Recorder::new(name.clone()),
            node: name,
            record,
            view: View { local, ..View::default() },
            health: service::Health::default(),
            busy: BTreeMap::new(),
            tickets: BTreeMap::new(),
            next_ticket: 0,
            waiting: BTreeMap::new(),
            asked: Vec::new(),
            commanded: Revision(0),
            cooling: Cooling::default(),
            cache: PlanCache::default(),
            deciding: BTreeSet::new(),
            creating: BTreeSet::new(),
            held: Vec::new(),
            targets: service::TargetCache::default(),
            adopted: false,
            lead: None,
            arrival: None,
            superseded: BTreeMap::new(),
            unrecorded: BTreeSet::new(),
            pruning: None,
            dirty: false,
            recheck_at: None,
            out: Vec::new(),
        }
    }

    /// The same with the slots that had their data on this node when its last agent ended: see [`Local::data`].
    pub fn with_data(mut self, data: BTreeMap<InstanceId, observed::Data>) -> Reconciler {
        self.view.local.data = data;
        self
    }

    /// The cluster as this node knows it.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// The node that this is.
    pub fn node(&self) -> &Name {
        &self.node
    }

    /// The actions that its last plan held back. Only the leader plans for the cluster: see [`Snapshot::all_held`].
    pub fn held(&self) -> &[Held] {
        &self.held
    }

    /// When to poll again even if nothing happens.
    pub fn wake_at(&self) -> Option<Time> {
        let stages = self.busy.values().filter_map(|busy| match &busy.stage {
            Stage::Acting { deadline } => Some(*deadline),
            Stage::Waiting { at, .. } => Some(*at),
            Stage::Intending | Stage::Recording { .. } | Stage::Settling { .. } => None,
        });
        stages.chain(self.recheck_at).min()
    }

    /// Whether everything of this node has stopped after a halt.
    pub fn is_halted(&self) -> bool {
        // The others need the store to record their ends, and workers a control node. One that cannot end any more loses its lease.
        let hosts_store = self.view.nodes.get(&self.node).is_some_and(|node| node.hosts_store);
        let is_control = !self.view.is_worker(&self.node);
        let mut others = self.view.nodes.iter().filter(|(name, _)| **name != self.node);
        self.view.halt.is_some()
            && !others.any(|(_, other)| hosts_store || is_control && other.worker)
            && self.may_end()
            && !self.has_processes()
    }

    /// Whether this node was told to stop, and nothing runs or is to run here any more.
    pub fn is_removed(&self) -> bool {
        let wanted = self.view.node_goals.get(&self.node);
        wanted.is_some_and(|wanted| wanted.goal == NodeGoal::Stop && !wanted.has_visitors)
            && self.may_end()
            && !self.has_processes()
            && !self.view.assignments.on(&self.node).any(|(_, assignment)| assignment.goal == Goal::Run)
    }

    fn has_processes(&self) -> bool {
        self.view.instances.on(&self.node).any(|(_, instance)| instance.phase != Phase::Exited)
    }

    /// Nothing is in flight that an agent must wait for before it ends. A pull can take minutes, and is not needed then.
    fn may_end(&self) -> bool {
        self.busy.keys().all(|object| object.kind == Kind::Image)
    }

    /// A copy of what it knows, for work outside the loop.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { view: self.view.clone(), node: self.node.clone(), leads: self.leads(), held: self.held.clone() }
    }

    /// What would be done now.
    pub fn plan(&self, now: Time) -> Plan {
        Plans::of(&self.view, &self.node, self.leads(), now).merged()
    }

    /// Whether this node plans for the cluster.
    pub fn leads(&self) -> bool {
        self.lead.is_some()
    }

    /// Takes in what happened. What is to be done comes from [`Reconciler::poll`].
    pub fn input(&mut self, input: Input, now: Time) {
        match input {
            Input::Changed { changes, revision } => self.changed(changes, revision, now),
            Input::ClockSet { by } => self.clock_set(by),
            Input::Adopted { found, loaded, written } => {
                (self.view.local.loaded, self.view.local.written) = (loaded, written);
                self.view.local.started = now;
                self.booted(&found, now);
            }
            Input::Ended { ticket, outcome } => self.ended(ticket, outcome, now),
            Input::Seen(observation) => self.seen(observation, now),
            Input::Committed { ticket, result } => self.committed(ticket, result, now),
            Input::Members(peers) => {
                if peers != self.view.local.peers {
                    self.cache.peers_changed();
                    self.dirty = true;
                }
                self.view.local.peers = peers;
            }
            Input::Unread(prefixes) => {
                self.dirty |= prefixes != self.view.local.unread;
                self.view.local.unread = prefixes;
            }
            Input::LookedUp(answers) => {
                self.dirty |= answers != self.view.local.lookups;
                self.view.local.lookups = answers;
            }
            Input::Unsaved(unsaved) => self.view.local.unsaved = unsaved,
            Input::Led(lead) => {
                if lead != self.lead {
                    self.plan_everything();
                }
                self.lead = lead;
            }
            Input::Asked { ticket, command } => {
                let cause = self.recorder.cause(now);
                let asked = PendingCommand { ticket, command, cause, tries: 0, base: None };
                if self.view.revision < self.commanded {
                    // The old view could say "not paused" or "nothing to do", although the last command changed that.
                    self.asked.push(PendingCommand { base: Some(Revision(self.commanded.0 - 1)), ..asked });
                } else {
                    self.work_out(asked, now);
                }
            }
        }
    }

    /// What is to be done now.
    pub fn poll(&mut self, now: Time) -> Vec<Output> {
        self.settle(now);
        if self.must_plan(now) {
            self.dirty = false;
            self.recheck_at = None;
            self.cooling.tidy(now);
            let plans = self.cache.plans(&self.view, &self.node, self.leads(), self.new_slots(), now);
            self.carry_out(plans, now);
            // Afterwards: when to look again for it is added to what the plans ask for.
            self.stop_superseded(now);
            self.out.extend(self.targets.update(&self.view, &self.node).map(Output::Check));
            self.prune();
        }
        std::mem::take(&mut self.out)
    }

    /// Waits go on for as long as they were to, whatever the clock says.
    fn clock_set(&mut self, by: i64) {
        self.view.clock_set(by);
        self.cooling.clock_set(by);
        self.busy.values_mut().for_each(|busy| busy.stage.clock_set(by));
        self.recheck_at = self.recheck_at.map(|at| at.shifted(by));
        self.plan_everything();
    }

    /// The store is at a revision before that of the view: it was restored from a copy. Nobody waits any longer for what was
    /// committed since. The whole content comes next, as [`Input::Changed`].
    pub fn revert(&mut self, revision: Revision) {
        self.commanded = self.commanded.min(revision);
        // The store answers again, so nothing has to wait for the end of its backoff.
        self.cooling = Cooling::default();
        for busy in self.busy.values_mut() {
            if let Stage::Waiting { revision: awaited, .. } = &mut busy.stage {
                *awaited = revision;
            }
        }
        if revision >= self.view.revision {
            return;
        }
        self.view.revision = revision;
        // A key of a user's is newer than what it was in the copy, and would stay.
        self.view.keys = Default::default();
        self.pruning = None;
        self.cache = PlanCache::default();
        for asked in &mut self.asked {
            asked.base = None;
        }
        for busy in self.busy.values_mut() {
            busy.base = busy.base.min(revision);
            busy.floor = busy.floor.min(revision);
            if let Stage::Waiting { revision: wanted, .. } | Stage::Settling { revision: wanted } = &mut busy.stage {
                *wanted = revision.min(*wanted);
            }
        }
    }

    fn changed(&mut self, changes: Vec<StoreChange>, revision: Revision, now: Time) {
        // A revision that changed nothing of the view is none to plan for; what waited for it is freed all the same.
        self.dirty |= !changes.is_empty();
        for change in changes {
            let key = Key::parse(&change.key);
            let ours = key.as_ref().and_then(|key| self.ours(key));
            let before = key.as_ref().map(|key| Scope::of(&self.view, key));
            if let Err(error) = self.view.apply(&change.key, change.value.as_deref(), change.revision) {
                self.out.push(Output::BadRecord(format!(
                    "{error}: {}",
                    std::error::Error::source(&error).map_or_else(String::new, ToString::to_string)
                )));
            }
            if let Some((key, before)) = key.zip(before) {
                self.view.arrived(&key, now);
                self.cache.changed(&self.view, &self.node, &before, &Scope::of(&self.view, &key));
                self.targets.changed(&self.view, &key);
                match (key, &change.value) {
                    (Key::Data(id), _) => data::remember(&mut self.view, &self.node, &id),
                    (Key::Node(node), None) => _ = self.view.local.lease_ends.insert(node, now),
                    (Key::Node(node), Some(_)) | (Key::Member(node), None) => {
                        self.view.local.lease_ends.remove(&node);
                    }
                    _ => {}
                }
            }
            if let Some((id, incarnation, cause)) = ours {
                let taken = self.view.instances.get(&id).is_none_or(|seen| seen.node != self.node);
                if taken {
                    self.superseded.insert((id, incarnation), cause);
                }
            }
        }
        self.view.revision = self.view.revision.max(revision);
    }

    /// The life of this node that the record at a key is about, if it may have a process.
    fn ours(&self, key: &Key) -> Option<(InstanceId, u64, CauseId)> {
        let Key::Instance(id) = key else { return None };
        let seen = self.view.instances.get(id)?;
        let ours = seen.node == self.node && seen.phase != Phase::Exited;
        ours.then(|| (id.clone(), seen.incarnation, seen.cause.clone()))
    }

    /// Stops processes that were replaced while this node could not know.
    fn stop_superseded(&mut self, now: Time) {
        for ((id, incarnation), cause) in self.superseded.clone() {
            let object = Ref::instance(&id);
            if self.busy.contains_key(&object) {
                continue;
            }
            if let Some(until) = self.cooling.until(&object, now) {
                self.recheck_at = Some(self.recheck_at.map_or(until, |sooner| sooner.min(until)));
                continue;
            }
            let planned = instance::superseded(&self.view, &id, incarnation, &cause);
            self.dispatch(planned, None, now);
        }
    }

    fn booted(&mut self, found: &[Found], now: Time) {
        let cause = self.recorder.cause(now);
        let unseen = || Exit { code: None, signal: None, at: now, reason: None, tail: String::new() };
        let boot = boot::compare(&self.view, &self.node, found, &cause, unseen);
        self.adopted = true;
        self.plan_everything();
        let object = Ref::new(Kind::Node, &self.node);
        let record = Record::Node(self.node.clone(), Box::new(self.record.clone()));
        let planned = Planned {
            object,
            action: Action::Record { changes: vec![Change::Put(record)] },
            why: "the agent has started".to_owned(),
            cause: cause.clone(),
            disrupts: None,
            given: Vec::new(),
            intent: Vec::new(),
            events: boot.events,
        };
        self.arrival = Some(planned.clone());
        self.dispatch(planned, None, now);
        for observation in boot.ended {
            self.seen(observation, now);
        }
        for (instance, incarnation) in boot.orphans {
            let signal = "TERM".to_owned();
            let action =
                Action::Stop { instance: instance.clone(), incarnation, signal, grace: Duration::from_secs(10) };
            let why = "no record in the store needs this process".to_owned();
            let (object, cause) = (Ref::instance(&instance), cause.clone());
            let (given, intent, events) = (Vec::new(), Vec::new(), Vec::new());
            let planned = Planned { object, action, why, cause, disrupts: None, given, intent, events };
            self.dispatch(planned, None, now);
        }
        for (instance, incarnation) in boot.superseded {
            self.superseded.insert((instance, incarnation), cause.clone());
        }
    }

    fn ended(&mut self, ticket: Ticket, outcome: Outcome, now: Time) {
        let Some(Waiter::Object(object)) = self.tickets.remove(&ticket) else { return };
        let Some(busy) = self.busy.get_mut(&object).filter(|busy| busy.ticket == ticket) else { return };
        if let Some(planned) = &busy.planned {
            template::remember(&mut self.view.local, planned, &outcome);
        }
        if let (Some(Action::Stop { instance, incarnation, .. }), Outcome::Stopped { .. }) =
            (busy.planned.as_ref().map(|planned| &planned.action), &outcome)
        {
            self.superseded.remove(&(instance.clone(), *incarnation));
        }
        match &outcome {
            Outcome::Failed { .. } => self.cooling.failed(&object, now),
            _ => self.cooling.succeeded(&object),
        }
        self.record(&object, Origin::Outcome(outcome), 0, now);
    }

    fn seen(&mut self, observation: Observation, now: Time) {
        let object = self.object_of(&observation);
        if self.busy.contains_key(&object) {
            let waiting = self.waiting.entry(object).or_default();
            waiting.retain(|old| !same_question(old, &observation));
            if waiting.len() < limits::OBSERVATIONS_WAITING_MAX {
                waiting.push(observation);
            }
            return;
        }
        let cause = self.recorder.cause(now);
        let origin = Origin::Seen(observation, cause);
        let (ticket, base) = (Ticket(0), self.view.revision);
        let stage = Stage::Recording { origin: origin.clone(), failures: 0 };
        self.busy.insert(object.clone(), Busy { ticket, stage, base, floor: Revision::ZERO, planned: None });
        self.record(&object, origin, 0, now);
    }

    /// What an observation is about.
    fn object_of(&self, observation: &Observation) -> Ref {
        match observation {
            Observation::Exited { instance, .. }
            | Observation::Ending { instance, .. }
            | Observation::Restarted { instance, .. }
            | Observation::DataSurveyed { instance, .. }
            | Observation::Hooked { instance, .. }
            | Observation::Checked { instance, .. } => Ref::instance(instance),
            Observation::ImagePushed => Ref::images(),
            Observation::BackedUp { .. } | Observation::Examined { .. } => Ref::new(Kind::Node, &self.node),
        }
    }

    /// Computes what an outcome or observation changes, and commits it.
    fn record(&mut self, object: &Ref, origin: Origin, failures: u32, now: Time) {
        let Some(busy) = self.busy.get_mut(object) else { return };
        // A view without the intent would drop the outcome, and take a new process for a superseded one.
        if self.view.revision < busy.floor {
            busy.stage = Stage::Waiting { origin, failures, revision: busy.floor, at: now.after(limits::RETRY_MAX) };
            return;
        }
        let recorded = match (&origin, &busy.planned) {
            (Origin::Outcome(outcome), Some(planned)) => match &planned.action {
                Action::PrepareData { check } => instance::data_outcome(&self.view, check, outcome, now),
                Action::Start { .. } | Action::Stop { .. } => {
                    instance::outcome(&self.view, &self.node, planned, outcome, now)
                }
                Action::Disable { .. } | Action::Install { .. } | Action::Load { .. } | Action::Restore { .. } => {
                    template::outcome(&self.view, &self.node, planned, outcome, now)
                }
                Action::FindDocker { .. } | Action::Pull { .. } => {
                    image::outcome(&self.view, &self.node, planned, outcome, now)
                }
                Action::Record { .. } => Recorded::default(),
            },
            (Origin::Seen(Observation::Exited { instance, handle, .. }, _), _)
                if is_another(&self.view, instance, *handle) =>
            {
                Recorded::default()
            }
            (Origin::Seen(Observation::Restarted { instance, incarnation, handle }, cause), _) => {
                instance::found_restarted(&self.view, &self.node, instance, *incarnation, *handle, now, cause)
            }
            (Origin::Seen(Observation::Ending { instance, incarnation }, cause), _) => {
                instance::ending(&self.view, &self.node, instance, *incarnation, now, cause)
            }
            (Origin::Seen(Observation::Exited { instance, incarnation, exit, .. }, cause), _) => {
                instance::exited(&self.view, &self.node, instance, *incarnation, exit, now, cause)
            }
            (
                Origin::Seen(Observation::Checked { service, instance, incarnation, check, passing, output }, cause),
                _,
            ) => {
                let (incarnation, passing) = (*incarnation, *passing);
                let result = service::Checked { service, instance, incarnation, check, passing, output };
                self.health.checked(&self.view, &self.node, &result, now, cause)
            }
            (Origin::Seen(Observation::Hooked { instance, incarnation, moment, succeeded, why }, _), _) => {
                let hooked = instance::Hooked { moment: *moment, succeeded: *succeeded, why };
                instance::hooked(&self.view, &self.node, instance, *incarnation, hooked, now)
            }
            (Origin::Seen(Observation::BackedUp { at, result }, cause), _) => {
                backup::attempted(&self.view, &self.node, *at, result.as_ref(), cause)
            }
            (Origin::Seen(Observation::Examined { subject, problem }, cause), _) => {
                condition::examined(&self.view, &self.node, *subject, problem.as_deref(), cause)
            }
            (Origin::Seen(Observation::DataSurveyed { instance, datasets }, _), _) => {
                data::survey::recorded(&self.view, &self.node, instance, datasets)
            }
            (Origin::Seen(Observation::ImagePushed, _), _) => image::pushed(&self.view, &self.node),
            (Origin::Outcome(_), None) => Recorded::default(),
        };
        if recorded.changes.is_empty() && recorded.events.is_empty() {
            self.dirty |= matches!(origin, Origin::Outcome(_));
            self.supersede_if_unrecorded(object, &origin);
            self.free(object, now);
            return;
        }
        busy.base = self.view.revision;
        busy.stage = Stage::Recording { origin, failures };
        self.commit_for(object, recorded, None, now);
    }

    fn commit_for(&mut self, object: &Ref, recorded: Recorded, fence: Option<Revision>, now: Time) {
        let planned = self.busy.get(object).filter(|busy| matches!(busy.stage, Stage::Intending));
        let given = planned.and_then(|busy| busy.planned.as_ref()).map_or(&[][..], |planned| &planned.given);
        let given: Vec<(Key, Revision)> = given.iter().map(|key| (key.clone(), self.view.revision_of(key))).collect();
        let ticket = self.ticket(Waiter::Object(object.clone()));
        if let Some(busy) = self.busy.get_mut(object) {
            busy.ticket = ticket;
        }
        let mut transaction = Transaction { fence, ..self.transaction(recorded, now) };
        transaction.expect.extend(given);
        self.out.push(Output::Commit { ticket, transaction });
    }

    /// Compares every key that is written with the view, except those that only say "something changed" or are new.
    fn transaction(&mut self, recorded: Recorded, now: Time) -> Transaction {
        let base = self.view.revision;
        let mut transaction = Transaction { base, fence: None, expect: Vec::new(), changes: recorded.changes };
        for change in &transaction.changes {
            let key = change.key();
            if !matches!(key, Key::Service(_) | Key::Governor(_) | Key::Event(_) | Key::Node(_) | Key::Listing(_)) {
                let revision = self.view.revision_of(&key);
                transaction.expect.push((key, revision));
            }
        }
        transaction.expect.dedup();
        transaction.changes.extend(self.recorder.stamp(&recorded.events, now, self.view.events.ids().next_back()));
        transaction
    }

    fn committed(&mut self, ticket: Ticket, result: Result<Revision, CommitError>, now: Time) {
        match self.tickets.remove(&ticket) {
            Some(Waiter::Object(object)) => self.object_committed(&object, ticket, result, now),
            Some(Waiter::PendingCommand(asked, differences)) => self.asked_committed(asked, differences, result, now),
            Some(Waiter::Prune) if self.tickets.values().any(|other| matches!(other, Waiter::Prune)) => {}
            Some(Waiter::Prune) => self.pruning = result.ok(),
            None => {}
        }
    }

    fn object_committed(&mut self, object: &Ref, ticket: Ticket, result: Result<Revision, CommitError>, now: Time) {
        let Some(busy) = self.busy.get_mut(object).filter(|busy| busy.ticket == ticket) else { return };
        match (std::mem::replace(&mut busy.stage, Stage::Intending), result) {
            (Stage::Intending, Ok(revision)) => {
                if self.arrival.is_some() && busy.planned == self.arrival {
                    self.arrival = None;
                }
                let action = busy.planned.as_ref().map(|planned| planned.action.clone());
                match action {
                    None | Some(Action::Record { .. }) => busy.stage = Stage::Settling { revision },
                    Some(_) => {
                        busy.floor = revision;
                        self.act(object, now);
                    }
                }
            }
            (Stage::Intending, Err(error)) => {
                // Nothing was done yet: it is planned again, from a newer view or after a wait.
                let revision = Revision(busy.base.0 + 1);
                if error == CommitError::Conflict {
                    busy.stage = Stage::Settling { revision };
                } else {
                    self.cooling.failed(object, now);
                    self.free(object, now);
                    self.dirty = true;
                }
            }
            (Stage::Recording { .. }, Ok(revision)) => busy.stage = Stage::Settling { revision },
            (Stage::Recording { origin, failures }, Err(error)) => {
                let is_cut_off = error != CommitError::Conflict;
                let (revision, at) = match error {
                    CommitError::Conflict => (Revision(busy.base.0 + 1), now.after(limits::RETRY_MAX)),
                    CommitError::Unavailable(_) => (Revision(i64::MAX), now.after(backoff(failures))),
                };
                busy.stage = Stage::Waiting { origin, failures: failures.saturating_add(1), revision, at };
                if is_cut_off {
                    self.go_on_alone(object, now);
                }
            }
            (stage @ (Stage::Acting { .. } | Stage::Waiting { .. } | Stage::Settling { .. }), _) => busy.stage = stage,
        }
    }

    fn act(&mut self, object: &Ref, now: Time) {
        let ticket = self.ticket(Waiter::Object(object.clone()));
        let Some(busy) = self.busy.get_mut(object) else { return };
        let Some(planned) = &busy.planned else { return };
        let limit = own_time(&planned.action).saturating_add(limits::ACTION_TIME_MAX);
        busy.ticket = ticket;
        busy.stage = Stage::Acting { deadline: now.after(limit) };
        self.out.push(Output::Act { ticket, action: planned.action.clone(), cause: planned.cause.clone() });
    }

    /// Frees what the view has caught up with, tries again what is due, gives up on outcomes that do not come.
    fn settle(&mut self, now: Time) {
        let revision = self.view.revision;
        let due: Vec<Ref> = self
            .busy
            .iter()
            .filter(|(_, busy)| busy.stage.is_due(revision, now))
            .map(|(object, _)| object.clone())
            .collect();
        for object in due {
            let Some(busy) = self.busy.get(&object) else { continue };
            match busy.stage.clone() {
                Stage::Waiting { origin, failures, .. } => self.record(&object, origin, failures, now),
                _ => {
                    self.tickets.remove(&busy.ticket);
                    if let (Stage::Acting { .. }, Some(planned)) = (&busy.stage, &busy.planned) {
                        template::forget(&mut self.view.local, planned);
                    }
                    self.dirty = true;
                    self.free(&object, now);
                }
            }
        }
        // There may be more to prune.
        self.dirty |= self.pruning.take_if(|at| *at <= revision).is_some();
        for asked in std::mem::take(&mut self.asked) {
            if asked.base.is_none_or(|base| base < revision) {
                self.work_out(asked, now);
            } else {
                self.asked.push(asked);
            }
        }
    }

    /// The object can be worked on again; what was seen meanwhile comes first.
    fn free(&mut self, object: &Ref, now: Time) {
        self.busy.remove(object);
        self.deciding.remove(object);
        self.creating.remove(object);
        if let Some(id) = object.instance_id().filter(|_| !self.unrecorded.is_empty()) {
            self.dirty |= self.unrecorded.remove(&id);
        }
        for observation in self.waiting.remove(object).unwrap_or_default() {
            self.seen(observation, now);
        }
    }

    fn dispatch(&mut self, planned: Planned, fence: Option<Revision>, now: Time) {
        let object = planned.object.clone();
        let first = match &planned.action {
            Action::Record { changes } => Recorded { changes: changes.clone(), events: planned.events.clone() },
            _ => Recorded { changes: planned.intent.clone(), events: planned.events.clone() },
        };
        let (base, floor) = (self.view.revision, Revision::ZERO);
        let busy = Busy { ticket: Ticket(0), stage: Stage::Intending, base, floor, planned: Some(planned) };
        self.busy.insert(object.clone(), busy);
        if first.changes.is_empty() && first.events.is_empty() {
            self.act(&object, now);
        } else {
            self.commit_for(&object, first, fence, now);
        }
    }

    fn work_out(&mut self, mut asked: PendingCommand, now: Time) {
        let base = self.view.revision;
        match asked.command.work_out(&self.view, &asked.cause, now) {
            Err(error) => self.answer(&asked, Err(error.into())),
            Ok((differences, recorded)) if recorded.changes.is_empty() => {
                let answer = Answer { differences, revision: None, cause: asked.cause.clone(), warnings: Vec::new() };
                self.answer(&asked, Ok(answer));
            }
            Ok((differences, recorded)) => {
                asked.base = Some(base);
                asked.tries += 1;
                let mut transaction = self.transaction(recorded, now);
                // Only a spec gets here with a record that is not understood, and replaces it.
                for (key, revision) in &mut transaction.expect {
                    *revision = self.view.unknown.get(key).map_or(*revision, |unknown| unknown.revision);
                }
                let ticket = self.ticket(Waiter::PendingCommand(asked, differences));
                self.out.push(Output::Commit { ticket, transaction });
            }
        }
    }

    fn asked_committed(
        &mut self,
        asked: PendingCommand,
        differences: Vec<Difference>,
        result: Result<Revision, CommitError>,
        now: Time,
    ) {
        match result {
            Ok(revision) => {
                self.commanded = self.commanded.max(revision);
                let answer =
                    Answer { differences, revision: Some(revision), cause: asked.cause.clone(), warnings: Vec::new() };
                self.answer(&asked, Ok(answer));
            }
            Err(CommitError::Conflict) if asked.tries < COMMAND_TRIES_MAX => {
                self.asked.push(asked);
                self.settle(now);
            }
            Err(CommitError::Conflict) => self.answer(&asked, Err(CommandError::Contention(asked.tries))),
            Err(error @ CommitError::Unavailable(_)) => {
                self.answer(&asked, Err(CommandError::Store(error.to_string())));
            }
        }
    }

    fn answer(&mut self, asked: &PendingCommand, result: Result<Answer, CommandError>) {
        self.out.push(Output::Answer { ticket: asked.ticket, result });
    }

    /// Removes old events when there are too many, a bounded number at a time. The leader's business.
    fn prune(&mut self) {
        let Some(lead) = self.lead.filter(|_| self.pruning.is_none()) else { return };
        let most = limits::EVENTS_PRUNED_AT_ONCE;
        let mut sizes =
            [limits::PRUNES_IN_FLIGHT_MAX * most, most].into_iter().map(|count| self.view.events.surplus(count));
        let Some(surplus) = sizes.find(|surplus| !surplus.is_empty()) else { return };
        let all: Vec<Change> = surplus.into_iter().map(|id| Change::Delete(Key::Event(id.clone()))).collect();
        self.pruning = Some(Revision(i64::MAX));
        for changes in all.chunks(most).map(<[Change]>::to_vec) {
            let ticket = self.ticket(Waiter::Prune);
            let (base, fence) = (self.view.revision, Some(lead));
            self.out
                .push(Output::Commit { ticket, transaction: Transaction { base, fence, expect: Vec::new(), changes } });
        }
    }

    fn ticket(&mut self, whose: Waiter) -> Ticket {
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        self.tickets.insert(ticket, whose);
        ticket
    }
}

/// Whether an instance is recorded with another handle than this one.
fn is_another(view: &View, instance: &InstanceId, handle: Option<Handle>) -> bool {
    let known = view.instances.get(instance).and_then(|instance| instance.handle);
    known.zip(handle).is_some_and(|(known, seen)| known != seen)
}

/// Whether a newer observation makes an older one moot.
fn same_question(old: &Observation, new: &Observation) -> bool {
    match (old, new) {
        (Observation::Checked { check: a, service: s, .. }, Observation::Checked { check: b, service: t, .. }) => {
            a == b && s == t
        }
        (Observation::DataSurveyed { .. }, Observation::DataSurveyed { .. }) => true,
        (Observation::Examined { subject: a, .. }, Observation::Examined { subject: b, .. }) => a == b,
        (Observation::Exited { incarnation: a, .. }, Observation::Exited { incarnation: b, .. }) => a == b,
        (
            Observation::Hooked { incarnation: a, moment: m, .. },
            Observation::Hooked { incarnation: b, moment: n, .. },
        ) => a == b && m == n,
        _ => false,
    }
}
