//! The state of the background tasks, for `regrow doctor` and the metrics.

use regrow_client::format::between;
use regrow_control::doctor::Finding;
use regrow_control::metrics::MetricKind::{Counter, Gauge};
use regrow_control::metrics::Page;
use regrow_model::Time;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// How long a panic counts as a problem.
const PANIC_SHOWN: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    pub(super) is_leaders: bool,
    /// `false`: it waits for the leadership or a spec, or has nothing to do.
    pub(super) is_running: bool,
    pub(super) last_run: Option<Time>,
    /// Why the last run failed.
    pub error: Option<String>,
    pub(super) panics: u32,
    pub(super) last_panic: Option<Time>,
}

/// The status of each task, by its name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Statuses(watch::Sender<BTreeMap<&'static str, watch::Receiver<Status>>>);

impl Statuses {
    pub(crate) fn add(&self, name: &'static str, status: watch::Receiver<Status>) {
        self.0.send_modify(|all| assert!(all.insert(name, status).is_none(), "two tasks are called {name}"));
    }

    fn all(&self) -> Vec<(&'static str, Status)> {
        self.0.borrow().iter().map(|(name, status)| (*name, status.borrow().clone())).collect()
    }

    /// A finding for each task.
    pub(crate) fn findings(&self, now: Time) -> Vec<Finding> {
        self.all().iter().map(|(name, status)| status.finding(name, now)).collect()
    }

    pub(crate) fn write(&self, page: &mut Page) {
        let all = self.all();
        let mut write = |name, kind, help, value: fn(&Status) -> Option<f64>| {
            let mut metric = page.metric(name, kind, help);
            all.iter()
                .for_each(|(task, status)| value(status).into_iter().for_each(|it| metric.add(&[("task", task)], it)));
        };
        let help = "When a background task last ended a run.";
        write("regrow_task_last_run_timestamp_seconds", Gauge, help, |it| Some(it.last_run?.0 as f64 / 1_000.0));
        let help = "Whether the last run of a background task failed.";
        write("regrow_task_failing", Gauge, help, |it| Some(it.error.is_some().into()));
        write("regrow_task_panics_total", Counter, "Panics of a background task.", |it| Some(it.panics.into()));
    }
}

impl Status {
    fn finding(&self, name: &str, now: Time) -> Finding {
        let ago = |at| format!("{} ago", between(at, now));
        if let Some(at) = self.last_panic.filter(|at| now.since(*at) < PANIC_SHOWN) {
            let text = format!("task {name} panicked {} and was restarted; panics in all: {}", ago(at), self.panics);
            return Finding::problem(text)
                .with_fix("this is a bug in Regrow: report the lines with `panicked` in the agent's log");
        }
        match (&self.error, self.is_running, self.last_run) {
            (Some(error), true, _) => Finding::note(format!("task {name} failed in its last run: {error}")),
            (None, true, Some(at)) => Finding::ok(format!("task {name} last ran {}", ago(at))),
            (None, true, None) => Finding::ok(format!("task {name} waits for its first event")),
            (_, false, _) if self.is_leaders => {
                Finding::ok(format!("task {name} is idle; it runs on the leader when needed"))
            }
            (_, false, _) => Finding::ok(format!("task {name} is idle")),
        }
    }
}
