//! How a background task waits, and reports its results.

use super::status::Status;
use regrow_node::clock::now;
use std::fmt::Display;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

#[derive(Clone, Copy)]
pub(super) struct Schedule {
    pub(super) period: Duration,
    /// Least time between two ticks for changes of the view; `None`: changes do not wake the task.
    pub(super) gap: Option<Duration>,
    pub(super) ignores_instances: bool,
}

impl Default for Schedule {
    fn default() -> Schedule {
        Schedule { period: Duration::from_secs(1), gap: None, ignores_instances: false }
    }
}

/// Paces the loop of a task. Clones wait independently, and report for the same task.
#[derive(Clone)]
pub struct Ticker {
    pub(super) schedule: Schedule,
    pub(super) changes: watch::Receiver<()>,
    pub(super) other_changes: watch::Receiver<()>,
    pub(super) status: watch::Sender<Status>,
    pub(super) woke: Instant,
}

impl Ticker {
    /// Ends a run, and waits for the next.
    pub async fn tick(&mut self) {
        self.tick_within(self.schedule.period).await;
    }

    /// The same with another period, for this wait only.
    pub async fn tick_within(&mut self, period: Duration) {
        self.ran();
        let changes = if self.schedule.ignores_instances { &mut self.other_changes } else { &mut self.changes };
        let changed = async {
            if let Some(gap) = self.schedule.gap
                && changes.changed().await.is_ok()
            {
                // The change must still count if this wait is dropped.
                changes.mark_changed();
                return sleep_until(self.woke + gap).await;
            }
            std::future::pending().await
        };
        let _ = timeout(period, changed).await;
        self.changes.mark_unchanged();
        self.other_changes.mark_unchanged();
        self.woke = Instant::now();
    }

    /// Sets whether the task sleeps through changes of assignments, instances, endpoints, their index, and events.
    pub fn ignore_instances(&mut self, ignore: bool) {
        self.schedule.ignores_instances = ignore;
    }

    /// Ends a run of a task that waits for events of its own.
    pub fn ran(&self) {
        self.status.send_modify(|status| status.last_run = Some(now()));
    }

    /// Records the result of a run. Returns its error unless the run before had the same, so that it is logged once.
    pub fn report<T>(&self, result: &Result<T, impl Display>) -> Option<String> {
        let error = result.as_ref().err().map(ToString::to_string);
        let is_new =
            self.status.send_if_modified(|status| std::mem::replace(&mut status.error, error.clone()) != error);
        error.filter(|_| is_new)
    }
}
