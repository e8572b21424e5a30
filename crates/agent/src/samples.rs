//! The last hour of a few figures, in memory, for the charts. Longer histories are for Prometheus.

use regrow_model::Time;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

const SAMPLES_MAX: usize = 240;

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<VecDeque<Sample>>>);

impl History {
    /// The oldest first.
    pub fn all(&self) -> Vec<Sample> {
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

/// The cluster at one moment, for charts.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// When.
    pub at: Time,
    /// Instances that passed their checks.
    pub healthy: usize,
    /// Runs of jobs that had not ended; `None`: unknown.
    pub runs: Option<u64>,
    /// The load of this node.
    pub load: f64,
}
