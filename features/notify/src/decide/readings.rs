//! Readings that the leader polls, because no event records them.

use super::runs::RunScope;
use regrow_control::doctor::resources::Capacity;
use regrow_model::run::{Run, State};
use regrow_model::{Name, Time};
use std::collections::BTreeMap;

/// Results that are kept at least, of failures and of successes. Each run can have other parameters.
const RESULTS_KEPT: usize = 1_000;

/// Disks and the results of jobs. Values that have not been read yet are missing.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    /// The disk of each node's data folder, in bytes.
    pub disks: BTreeMap<Name, Capacity>,
    /// Whether the store refuses writes for lack of space.
    pub is_store_full: Option<bool>,
    /// When each kind of run last failed, and why.
    pub(super) failures: BTreeMap<RunScope, (Time, String)>,
    /// When each kind of run last succeeded.
    pub(super) successes: BTreeMap<RunScope, Time>,
    /// When any run of each job last succeeded.
    pub(super) last_success: BTreeMap<Name, Time>,
}

impl Readings {
    /// Notes the result of a run. Runs may come in any order, and more than once.
    pub fn add_run(&mut self, run: &Run) {
        let scope = RunScope::of(run);
        let ended = run.ended.unwrap_or(run.submitted);
        match run.state {
            State::Failed | State::TimedOut | State::Lost | State::Expired => {
                let text = format!("run {} by {} {}: {}", run.id, run.order.by, run.state, run.why);
                keep_newest(&mut self.failures, scope, (ended, text));
            }
            State::Succeeded => {
                let known = self.last_success.entry(scope.job.clone()).or_default();
                *known = ended.max(*known);
                keep_newest(&mut self.successes, scope, ended);
            }
            State::Queued | State::Parked | State::Running | State::Cancelled | State::Skipped => {}
        }
    }
}

/// `T` sorts by time.
fn keep_newest<T: Ord>(results: &mut BTreeMap<RunScope, T>, scope: RunScope, result: T) {
    if results.get(&scope).is_none_or(|known| *known < result) {
        results.insert(scope, result);
    }
    if results.len() > 2 * RESULTS_KEPT {
        let mut all = Vec::from_iter(std::mem::take(results));
        all.sort_by(|(_, one), (_, other)| other.cmp(one));
        results.extend(all.into_iter().take(RESULTS_KEPT));
    }
}
