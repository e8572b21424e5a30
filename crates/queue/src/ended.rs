//! Counts of the runs that this process has ended, for monitoring.

use regrow_model::run::State;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// How many runs this process has ended, by their last state. One process ends each run, so that sums are right.
#[derive(Debug, Default)]
pub(crate) struct EndedRuns(Mutex<BTreeMap<State, u64>>);

impl EndedRuns {
    /// Counts a run that was recorded in this state, if it is a last one.
    pub(crate) fn count(&self, state: State) {
        if state.is_final() {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(state).or_default() += 1;
        }
    }

    pub(crate) fn counts(&self) -> BTreeMap<State, u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
