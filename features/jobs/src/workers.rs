//! The worker of one process.

use super::runner::JobRunner;
use regrow_agent::queue::clock;
use regrow_agent::task::spawn;
use regrow_client::exit::say;
use regrow_model::duration::Span;
use regrow_queue::Queue;
use regrow_queue::worker::{self, Call};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Runs that are named when the worker drains; the rest is counted.
const NAMED_MAX: usize = 5;

/// Claims runs from the queue and runs them.
pub(super) struct Worker {
    call: watch::Sender<Call>,
    task: JoinHandle<()>,
    runner: Arc<JobRunner>,
    drain: Span,
}

impl Worker {
    pub(crate) fn start(queue: &Arc<dyn Queue>, settings: worker::Settings, runner: Arc<JobRunner>) -> Worker {
        let ((call, called), drain) = (watch::channel(Call::Work), Span(settings.drain));
        Worker {
            call,
            task: spawn(worker::work(queue.clone(), runner.clone(), settings, clock(), called)),
            runner,
            drain,
        }
    }

    /// Takes no more runs, and prints those that it waits for.
    pub(crate) fn drain(&self) {
        self.call.send_replace(Call::Drain);
        let running = self.runner.under_way();
        let mut lines: Vec<String> =
            running.iter().take(NAMED_MAX).map(|(id, job)| format!("{id}  job/{job}")).collect();
        if running.len() > NAMED_MAX {
            lines.push(format!("and {} more", running.len() - NAMED_MAX));
        }
        if !lines.is_empty() {
            let (drain, lines) = (self.drain, lines.join("\n  "));
            say(format!("Waiting up to {drain} for these runs. Press Ctrl-C again to stop them now.\n  {lines}"));
        }
    }

    /// Takes no more runs, and ends with the last one.
    pub(crate) fn finish(&self) {
        self.call.send_replace(Call::Finish);
    }

    /// Stops the runs.
    pub(crate) fn stop(&self) {
        self.call.send_replace(Call::Stop);
    }

    /// Waits until the worker has ended after [`Worker::drain`] or [`Worker::stop`]. Cancel-safe.
    pub(crate) async fn ended(&mut self) {
        let _ = (&mut self.task).await;
    }
}
