//! The incidents of one target.

use super::condition::{self, Condition};
use super::outage::Outages;
use super::outbox::Sent;
use super::runs::FailedRuns;
use super::signal::Signal;
use super::{Cursor, Delivery, Incident, Notice, Readings, SendFailure, Silences};
use regrow_app_planner::is_of_preview;
use regrow_control::features;
use regrow_model::plan::{Held, Rule};
use regrow_model::spec::{NotifyTarget, Topic};
use regrow_model::{Digest, Event, EventId, Kind, Name, Ref, Time, View};
use regrow_plan::Problem;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Most incidents of a target. Further failures share one incident of the cluster.
pub(super) const INCIDENTS_MAX: usize = 50;

/// Every rollout waits for the safety limits at times. A change that waits longer is reported.
const HELD_MAX: Duration = Duration::from_secs(300);

/// All that is remembered for a target: `/regrow/notify/<target>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ledger {
    /// Which events it has seen.
    pub cursor: Cursor,
    /// Why the last delivery failed; `None` after a success.
    pub failure: Option<SendFailure>,
    /// When the last delivery succeeded.
    pub last_sent: Option<Time>,
    /// The delivery that may or may not have arrived.
    pub in_flight: Option<Delivery>,
    pub(super) incidents: Vec<Incident>,
    /// Where the messages of the incidents are.
    pub destination: Option<Digest>,
    /// The last failure of each job that it has seen.
    failed_jobs: BTreeMap<Name, Time>,
    #[serde(default, skip_serializing_if = "FailedRuns::is_empty")]
    unfixed_runs: FailedRuns,
    /// The first change that is held back, and since when.
    held: Option<(String, Time)>,
    #[serde(default)]
    outages: Outages,
}

/// The leader's knowledge of the cluster.
pub struct ClusterState<'a> {
    /// The cluster's name.
    pub cluster: &'a Name,
    /// The records.
    pub view: &'a View,
    /// The changes that the leader's plan holds back.
    pub held: &'a [Held],
    /// Events in the order of their ids. Those that the ledger has seen are skipped.
    pub events: &'a [(EventId, Event)],
    /// Disks and jobs.
    pub readings: &'a Readings,
    /// The time.
    pub now: Time,
}

impl Ledger {
    /// The ledger of a target that was added to the spec at `since`.
    pub fn new(since: Time) -> Ledger {
        Ledger {
            cursor: Cursor::new(since),
            failure: None,
            last_sent: None,
            in_flight: None,
            incidents: Vec::new(),
            destination: None,
            failed_jobs: BTreeMap::new(),
            unfixed_runs: FailedRuns::default(),
            held: None,
            outages: Outages::default(),
        }
    }

    /// The incidents that are not resolved, the oldest first.
    pub fn open_incidents(&self, cluster: &Name) -> Vec<Notice> {
        self.incidents.iter().filter(|it| !it.is_resolved).map(|it| it.notice(cluster)).collect()
    }

    /// Opens, updates and resolves incidents.
    pub fn observe(&mut self, target: &NotifyTarget, facts: &ClusterState<'_>) {
        self.follow_destination(target);
        let events = facts.events.iter().filter(|(id, _)| self.cursor.advance(id));
        let mut signals: Vec<Signal> = events.map(|(_, event)| Signal::of(event)).collect();
        signals.extend(self.failed_runs(facts));
        // A broken branch must not wake anybody.
        let matters = |signal: &Signal| signal.topic.is_none() || !is_of_preview(facts.view, &signal.object);
        for signal in signals.into_iter().filter(matters) {
            self.add(Signal { topic: signal.topic.filter(|topic| target.wants(*topic)), ..signal }, facts.cluster);
        }
        let problems = features::problems(facts.view, facts.now);
        let outages = self.outages.observe(facts.view, &problems, facts.now);
        for signal in
            condition::full_disks(facts).into_iter().chain(self.held_change(facts)).chain(outages).filter(matters)
        {
            let is_wanted = signal.topic.is_some_and(|topic| target.wants(topic));
            if is_wanted && !self.incidents.iter().any(|it| it.covers(&signal)) && self.make_room() {
                self.add(signal, facts.cluster);
            }
        }
        self.resolve(target, &problems, facts);
    }

    /// Whether it has anything to silence.
    pub fn has_incidents(&self) -> bool {
        !self.incidents.is_empty()
    }

    /// Marks the incidents that are not to be reported. A problem that has ended within its silence stays marked.
    pub fn silence(&mut self, silences: &Silences, now: Time) {
        for incident in &mut self.incidents {
            incident.is_silenced =
                silences.cover(&incident.object, now) || incident.is_silenced && incident.cleared.is_some();
        }
    }

    /// Open incidents are posted again when the target gets another channel.
    fn follow_destination(&mut self, target: &NotifyTarget) {
        let destination = target.destination().map(|it| Digest::of_json(&(it.key(), it.address())));
        if std::mem::replace(&mut self.destination, destination) != destination {
            (self.in_flight, self.failure) = (None, None);
            self.incidents.iter_mut().for_each(|incident| incident.sent = Sent::default());
        }
    }

    fn failed_runs(&mut self, facts: &ClusterState<'_>) -> Vec<Signal> {
        self.failed_jobs.retain(|job, _| facts.view.jobs.contains_key(job));
        let is_new = |job: &Name, at: &Time| {
            facts.view.jobs.contains_key(job) && at > self.failed_jobs.get(job).unwrap_or(&self.cursor.since)
        };
        let mut new = Vec::from_iter(facts.readings.failures.iter().filter(|(run, (at, _))| is_new(&run.job, at)));
        new.sort_by_key(|(_, (at, _))| *at);
        let mut signals = Vec::new();
        for (run, (at, text)) in new {
            self.failed_jobs.insert(run.job.clone(), *at);
            self.unfixed_runs.add(run, *at);
            signals.push(Signal::new(Topic::JobFailed, Ref::new(Kind::Job, &run.job), text.clone(), *at));
        }
        for (run, at) in &facts.readings.successes {
            self.unfixed_runs.subtract(run, *at);
        }
        signals
    }

    fn held_change(&mut self, facts: &ClusterState<'_>) -> Option<Signal> {
        let before = self.held.take();
        let held = condition::held(facts)?;
        let what = format!("{} waits to {}", held.object, held.what);
        let since = before.filter(|(known, _)| *known == what).map_or(facts.now, |(_, since)| since);
        let text = format!("{what}: {}", held.why);
        self.held = Some((what, since));
        let is_due = held.rule == Rule::Freeze || facts.now.since(since) >= HELD_MAX;
        is_due.then(|| Signal::new(Topic::Held, Ref::new(Kind::Cluster, facts.cluster), text, facts.now))
    }

    fn add(&mut self, signal: Signal, cluster: &Name) {
        if let Some(incident) = self.incidents.iter_mut().find(|it| it.covers(&signal)) {
            return incident.add(&signal);
        }
        let Some(topic) = signal.topic else { return };
        if self.make_room() || signal.object.kind == Kind::Cluster {
            self.incidents.push(Incident::open(topic, &signal, cluster));
        } else if topic != Topic::Deployed {
            self.add(Signal::new(Topic::Failed, Ref::new(Kind::Cluster, cluster), signal.text, signal.at), cluster);
        }
    }

    /// Whether one more incident fits, if necessary in place of the oldest resolved one that could not be sent.
    fn make_room(&mut self) -> bool {
        while self.incidents.len() >= INCIDENTS_MAX {
            let Some(oldest) = self.incidents.iter().position(|it| it.is_resolved) else { return false };
            self.incidents.remove(oldest);
        }
        true
    }

    fn resolve(&mut self, target: &NotifyTarget, problems: &[Problem], facts: &ClusterState<'_>) {
        let after = target.resolve_after.0;
        self.incidents.retain_mut(|incident| {
            if incident.is_resolved {
                return true;
            }
            match condition::of(incident, target, &self.unfixed_runs, problems, facts) {
                Condition::Present => incident.cleared = None,
                Condition::Cleared => {
                    incident.is_resolved = facts.now.since(*incident.cleared.get_or_insert(facts.now)) >= after;
                }
                Condition::Expired => return incident.sent.is_nothing(),
            }
            true
        });
        let is_reported = |job: &Name| {
            let mut open = self.incidents.iter().filter(|incident| !incident.is_resolved);
            open.any(|incident| incident.is_overflow() || incident.object == Ref::new(Kind::Job, job))
        };
        let is_wanted = target.wants(Topic::JobFailed);
        self.unfixed_runs.retain_jobs(|job| is_wanted && facts.view.jobs.contains_key(job) && is_reported(job));
    }
}
