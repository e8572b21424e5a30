//! Workers: their sessions with control nodes, and the verdicts on them.
//!
//! Feeds, permissions, heartbeats and verdicts are the real ones. A connection delivers in order or not at all.

use super::{Fleet, Step};
use crate::timeline::BEGIN;
use regrow_control::reconcile::{CommitError, Input};
use regrow_control::workers::{self, HEARTBEAT, HeartbeatAction, Interests, LeaseKeeper, Rejection, Update};
use regrow_model::{Name, Revision};
use regrow_plan::{StoreChange, Transaction};
use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

/// A worker's side of its connections.
#[derive(Debug, Default)]
pub(super) struct Uplink {
    session: Option<Session>,
    /// The keys in the worker's view. A new snapshot removes those that it lacks.
    keys: BTreeSet<String>,
}

#[derive(Debug)]
struct Session {
    control: usize,
    /// The session ends with that agent.
    control_life: u64,
    revision: Revision,
    lease: LeaseKeeper<Duration>,
    heard_at: Duration,
    undelivered: VecDeque<(Update, Revision)>,
}

impl Fleet<'_> {
    pub(super) fn is_worker(&self, host: usize) -> bool {
        self.hosts[host].uplink.is_some()
    }

    /// Opens a session with any control node that responds, and returns its snapshot.
    pub(super) fn connect(&mut self, worker: usize, is_first: bool) -> Option<(Vec<StoreChange>, Revision)> {
        self.hosts[worker].uplink.as_mut()?.session = None;
        let controls =
            (0..self.hosts.len()).filter(|control| self.reaches(worker, *control) && self.network.store[*control]);
        let controls = Vec::from_iter(controls);
        let control = *self.rng.pick(&controls)?;
        let now = self.timeline.now();
        let name = self.hosts[worker].name.clone();
        let record = self.hosts[worker].record(worker);
        let listener = SocketAddr::new(record.address.parse().ok()?, 8500);
        self.catch_up(control);
        let view = self.view_of(control)?;
        let length = workers::lease(view);
        let admission =
            workers::admit(view, &self.hosts[control].name, (&name, record), listener, is_first, now).ok()?;
        self.hosts[worker].lease = Some(now.after(length));
        let revision = self.commit_for_worker(control, admission)?;

        let clock = self.clock();
        let mut lease = LeaseKeeper::new(clock);
        lease.welcome(length, false);
        lease.renewed();
        let control_life = self.hosts[control].life;
        let session = Session { control, control_life, revision, lease, heard_at: clock, undelivered: VecDeque::new() };
        self.hosts[worker].uplink.as_mut()?.session = Some(session);
        self.hosts[control].silence.open(&name, revision, clock);
        self.hosts[control].feeds.open(&name, revision, Interests::default());
        self.flush_feeds(control);
        self.note(|| format!("{name} connects to n{}", control + 1));
        self.tally.sessions += 1;

        let (Update::Snapshot(records), revision) = self.session(worker)?.undelivered.pop_front()? else { return None };
        let keys = records.iter().map(|record| record.key.clone()).collect();
        let uplink = self.hosts[worker].uplink.as_mut()?;
        let gone = &std::mem::replace(&mut uplink.keys, keys) - &uplink.keys;
        let removals = gone.into_iter().map(|key| StoreChange { key, value: None, revision });
        Some((removals.chain(records).collect(), revision))
    }

    /// Sends a control node's new changes to its workers.
    pub(super) fn flush_feeds(&mut self, control: usize) {
        let host = &mut self.hosts[control];
        let Some(view) = host.agent.as_ref().map(|agent| agent.view()) else { return };
        let revision = view.revision;
        for (name, update) in host.feeds.flush(view) {
            self.send(control, self.host_of(&name), update, revision);
        }
    }

    pub(super) fn deliver_to_worker(&mut self, worker: usize, life: u64) {
        self.hosts[worker].delivering = false;
        while self.control_of(worker).is_some()
            && let Some((update, revision)) = self.session(worker).and_then(|session| session.undelivered.pop_front())
        {
            let Some(uplink) = &mut self.hosts[worker].uplink else { return };
            let Update::Changes(changes) = update else {
                uplink.session = None;
                return;
            };
            for change in &changes {
                match change.value {
                    Some(_) => uplink.keys.insert(change.key.clone()),
                    None => uplink.keys.remove(&change.key),
                };
            }
            self.tell(worker, life, Input::Changed { changes, revision });
        }
    }

    /// The worker's control node checks its transaction, and commits it.
    pub(super) fn commit_of_worker(
        &mut self,
        worker: usize,
        transaction: Transaction,
    ) -> Result<Revision, CommitError> {
        let cut_off = || CommitError::Unavailable("no control node answers".to_owned());
        let control = self.control_of(worker).filter(|control| self.network.store[*control]).ok_or_else(cut_off)?;
        let view = self.view_of(control).ok_or_else(cut_off)?;
        let Transaction { expect, changes, .. } = transaction;
        let committed = match workers::permit(view, &self.hosts[worker].name, expect, changes, self.timeline.now()) {
            Ok(permitted) => self.commit_for_worker(control, permitted),
            Err(Rejection::Conflict) => None,
            Err(Rejection::Denied(key)) => return Err(CommitError::Unavailable(format!("it may not write {key}"))),
        };
        // Each reply brings the worker to the revision of its control node.
        let reached = self.view_of(control).ok_or_else(cut_off)?.revision;
        self.send(control, worker, Update::Changes(Vec::new()), reached);
        committed.ok_or(CommitError::Conflict)
    }

    pub(super) fn beat_of_worker(&mut self, worker: usize, life: u64) {
        self.timeline.plan(HEARTBEAT, Step::Beat { host: worker, life });
        self.examine_disk(worker, life);
        if self.exchange_heartbeat(worker).is_some() {
            return self.deliver_to_worker(worker, life);
        }
        if let Some((changes, revision)) = self.connect(worker, false) {
            self.hosts[worker].agent.iter_mut().for_each(|agent| agent.revert(revision));
            self.tell(worker, life, Input::Changed { changes, revision });
        }
    }

    /// A control node probes its silent workers, and records those that do not respond as failed.
    pub(super) fn watch_workers(&mut self, control: usize) {
        if !self.hosts[control].gossips() || !self.network.store[control] {
            return;
        }
        let now = self.timeline.now();
        let clock = self.clock();
        let host = &mut self.hosts[control];
        let Some(agent) = &host.agent else { return };
        let silent = host.silence.silent(agent.view(), clock);
        for (name, session) in workers::suspects(agent.view(), &host.name, agent.leads(), &silent, now) {
            let worker = self.host_of(&name);
            if self.hosts[worker].is_running() && self.reaches(worker, control) {
                continue;
            }
            let judge = &self.hosts[control].name;
            if let Some(verdict) =
                self.view_of(control).and_then(|view| workers::fail(view, judge, &name, session, "silent", now))
            {
                self.commit_for_worker(control, verdict);
            }
        }
    }

    /// `None`: the session has ended.
    fn exchange_heartbeat(&mut self, worker: usize) -> Option<()> {
        let clock = self.clock();
        let control = self.control_of(worker);
        let can_renew =
            control.is_some_and(|control| self.network.store[control]) && self.hosts[worker].lease.is_some();
        let now = self.timeline.now();
        let session = self.session(worker)?;
        let beat = session.lease.beat(clock);
        if beat == HeartbeatAction::Leave || clock - session.heard_at > session.lease.silence_max() {
            return None;
        }
        let Some(control) = control else { return Some(()) };
        session.heard_at = clock;
        let revision = session.revision;
        match beat {
            HeartbeatAction::Renew if can_renew => {
                let (_, length) = session.lease.renewed();
                self.hosts[worker].lease = Some(now.after(length));
                self.hosts[worker].watchdog.deadline = now.after(length);
            }
            HeartbeatAction::Renew => session.lease.not_renewed(),
            HeartbeatAction::Ping | HeartbeatAction::OneWayPing | HeartbeatAction::Leave => {}
        }
        let name = self.hosts[worker].name.clone();
        self.hosts[control].silence.heard(&name, revision, clock);
        Some(())
    }

    fn commit_for_worker(&mut self, control: usize, transaction: Transaction) -> Option<Revision> {
        let revision = self.store.holds(&transaction).then(|| self.commit(control, transaction));
        self.catch_up(control);
        revision
    }

    fn send(&mut self, control: usize, worker: usize, update: Update, revision: Revision) {
        if let Some(session) = self.session(worker).filter(|session| session.control == control) {
            session.undelivered.push_back((update, revision));
            self.plan_delivery(worker);
        }
    }

    fn catch_up(&mut self, control: usize) {
        self.deliver(control, self.hosts[control].life);
    }

    /// The control node of a session that carries messages now.
    fn control_of(&self, worker: usize) -> Option<usize> {
        let Session { control, control_life, .. } = *self.hosts[worker].uplink.as_ref()?.session.as_ref()?;
        (self.hosts[control].life == control_life && self.reaches(worker, control)).then_some(control)
    }

    fn reaches(&self, worker: usize, control: usize) -> bool {
        self.hosts[control].gossips() && self.network.both_ways(worker, control)
    }

    fn session(&mut self, worker: usize) -> Option<&mut Session> {
        self.hosts[worker].uplink.as_mut()?.session.as_mut()
    }

    fn host_of(&self, name: &Name) -> usize {
        self.hosts.iter().position(|host| host.name == *name).expect("workers are hosts")
    }

    fn clock(&self) -> Duration {
        self.timeline.now().since(BEGIN)
    }
}
