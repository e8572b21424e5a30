//! The last hour of a few figures, in memory, for the charts. Longer histories are for Prometheus.

use regrow_api::page::Sample;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

const SAMPLES_MAX: usize = 240;

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<VecDeque<Sample>>>);

impl History {
    /// The oldest first.
    pub(crate) fn all(&self) -> Vec<Sample> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect()
    }

    pub(crate) fn add(&self, sample: Sample) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }
}
