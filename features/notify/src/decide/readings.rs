//! Readings that the leader polls, because no event records them.

use regrow_control::doctor::resources::Capacity;
use regrow_model::run::{Run, State};
use regrow_model::{Name, Time};
use std::collections::BTreeMap;

/// Disks and the results of jobs. Values that have not been read yet are missing.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    /// The disk of each node's data folder, in bytes.
    pub disks: BTreeMap<Name, Capacity>,
    /// Whether the store refuses writes for lack of space.
    pub is_store_full: Option<bool>,
    /// When each job last failed, and why.
    pub failures: BTreeMap<Name, (Time, String)>,
    /// When each job last succeeded.
    pub(super) successes: BTreeMap<Name, Time>,
}

impl Readings {
    /// Notes the result of a run. Runs may come in any order, and more than once.
    pub fn add_run(&mut self, run: &Run) {
        let (job, ended) = (run.order.job.clone(), run.ended.unwrap_or(run.submitted));
        match run.state {
            State::Failed | State::TimedOut | State::Lost | State::Expired => {
                if self.failures.get(&job).is_none_or(|(known, _)| *known < ended) {
                    let text = format!("run {} by {} {}: {}", run.id, run.order.by, run.state, run.why);
                    self.failures.insert(job, (ended, text));
                }
            }
            State::Succeeded => {
                let known = self.successes.entry(job).or_default();
                *known = ended.max(*known);
            }
            State::Queued | State::Parked | State::Running | State::Cancelled | State::Skipped => {}
        }
    }
}
