//! The failed runs that no later run has fixed. A run with other parameters, or on other hosts, fixes nothing.

use regrow_model::run::{Run, State};
use regrow_model::{Digest, Name, Time, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Most failures in a ledger. Beyond that, the oldest of the job with the most is forgotten.
const FAILURES_MAX: usize = 100;
/// Most hosts that a failure remembers.
const HOSTS_MAX: usize = 32;

/// The work of one run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct RunScope {
    pub(super) job: Name,
    parameters: Digest,
    schedule: Option<Name>,
    /// The hosts or groups that the order names.
    limit: Digest,
    /// The hosts on which it has failed, or for a success those that it has worked on.
    hosts: BTreeSet<String>,
}

/// The open failures with their times, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct FailedRuns(Vec<(RunScope, Time)>);

impl RunScope {
    pub(super) fn of(run: &Run) -> RunScope {
        let results = run.result.iter();
        let hosts = if run.state == State::Succeeded {
            results.flat_map(|result| result.recap.keys().cloned()).collect()
        } else {
            results.flat_map(|result| result.failed_hosts()).take(HOSTS_MAX).map(str::to_owned).collect()
        };
        RunScope {
            job: run.order.job.clone(),
            parameters: Digest::of_json(&std::collections::BTreeMap::from_iter(&run.order.answers)),
            schedule: run.order.by.strip_prefix("schedule/").and_then(|name| name.parse().ok()),
            limit: Digest::of_json(&run.order.hosts),
            hosts,
        }
    }

    /// Removes the hosts that a later success has fixed. Returns whether all of this failure is fixed.
    fn subtract(&mut self, success: &RunScope) -> bool {
        if self.job != success.job {
            return false;
        }
        // The fix may have been to correct the schedule's parameters.
        if self.schedule.is_some() && self.schedule == success.schedule {
            return true;
        }
        if self.parameters != success.parameters {
            return false;
        }
        let had_hosts = !self.hosts.is_empty();
        self.hosts.retain(|host| !success.hosts.contains(host));
        self.limit == success.limit || had_hosts && self.hosts.is_empty()
    }
}

impl FailedRuns {
    pub(super) fn add(&mut self, scope: &RunScope, at: Time) {
        self.0.retain(|(known, _)| known != scope);
        self.0.push((scope.clone(), at));
        if self.0.len() > FAILURES_MAX {
            let noisiest = (0..self.0.len()).rev().max_by_key(|index| self.of(&self.0[*index].0.job).count());
            self.0.remove(noisiest.unwrap_or_default());
        }
    }

    pub(super) fn subtract(&mut self, success: &RunScope, at: Time) {
        self.0.retain_mut(|(failure, failed)| at <= *failed || !failure.subtract(success));
    }

    pub(super) fn retain_jobs(&mut self, keeps: impl Fn(&Name) -> bool) {
        self.0.retain(|(scope, _)| keeps(&scope.job));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, job: &Name) -> bool {
        self.of(job).next().is_some()
    }

    /// Whether a schedule will repeat a failed run of this job.
    pub(super) fn is_scheduled(&self, job: &Name, view: &View) -> bool {
        self.of(job).filter_map(|scope| scope.schedule.as_ref()).any(|name| view.schedules.contains_key(name))
    }

    fn of(&self, job: &Name) -> impl Iterator<Item = &RunScope> {
        self.0.iter().map(|(scope, _)| scope).filter(move |scope| scope.job == *job)
    }
}
