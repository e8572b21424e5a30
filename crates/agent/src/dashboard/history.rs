//! The last hour of a few figures, in memory, for the charts. Longer histories are for Prometheus.

use super::STORE_WAIT_MAX;
use crate::Handle;
use regrow_api::page::Sample;
use regrow_node::clock::now;
use regrow_queue::Queue;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(15);
const SAMPLES_MAX: usize = 240;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct History(Arc<Mutex<VecDeque<Sample>>>);

impl History {
    /// The oldest first.
    pub(crate) fn all(&self) -> Vec<Sample> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect()
    }

    /// Takes samples for as long as the agent runs.
    pub(crate) async fn record(self, agent: Handle, queue: Arc<dyn Queue>) {
        let look = || {
            agent.look(|it| {
                let view = it.view();
                (view.assignments.keys().filter(|id| view.is_healthy(id)).count(), !view.jobs.is_empty())
            })
        };
        while let Ok((healthy, has_jobs)) = look().await {
            let runs = match has_jobs {
                true => tokio::time::timeout(STORE_WAIT_MAX, queue.length()).await.ok().and_then(Result::ok),
                false => Some(0),
            };
            self.add(Sample { at: now(), healthy, runs, load: regrow_node::load().unwrap_or_default() });
            tokio::time::sleep(EVERY).await;
        }
    }

    fn add(&self, sample: Sample) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }
}
