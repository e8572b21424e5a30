//! Runs the agent's worker, and holds it before a restart so that no run is cut short.
//!
//! `POST /api/worker/hold` makes it take no new runs for [`HELD_FOR`], and answers whether its last run has ended. The hold
//! ends by itself, so a caller that is interrupted leaves nothing behind.

use crate::workers::Worker;
use axum::Json;
use axum::extract::State;
use axum::http::Method;
use regrow_agent::Phase;
use regrow_api::mount::{Api, Permission};
use regrow_control::access::Asked;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

const ROUTE: &str = "/api/worker/hold";
const PERMISSIONS: &[Permission] = &[(ROUTE, |_| Asked::Maintenance("hold this node's worker"))];
const HELD_FOR: Duration = Duration::from_secs(20);

#[derive(Clone, Default)]
pub(crate) struct Hold {
    until: watch::Sender<Option<Instant>>,
    has_workers: watch::Sender<bool>,
}

impl Hold {
    pub(crate) fn api(self) -> Api {
        let hold = async |State(hold): State<Hold>| {
            hold.until.send_replace(Some(Instant::now() + HELD_FOR));
            Json(!*hold.has_workers.borrow())
        };
        Api::new("/api", PERMISSIONS)
            .internal(Method::POST, ROUTE, "Makes this node take no new runs for a while, before an upgrade.", hold)
            .with_state(self)
    }

    /// Works until the agent shuts down. After a hold, a new worker starts beside the one that still finishes its runs.
    pub(crate) async fn work(self, start: impl Fn() -> Worker, mut phases: watch::Receiver<Phase>) {
        let (mut holds, mut workers, mut takes_runs) = (self.until.subscribe(), Vec::new(), false);
        let mut phase = Phase::Running;
        while phase == Phase::Running || !workers.is_empty() {
            let until = holds.borrow_and_update().filter(|until| *until > Instant::now());
            if phase == Phase::Running && takes_runs != until.is_none() {
                takes_runs = until.is_none();
                if takes_runs { workers.push(start()) } else { workers.iter().for_each(Worker::finish) }
            }
            self.has_workers.send_replace(!workers.is_empty());
            tokio::select! {
                () = async { workers[0].ended().await }, if !workers.is_empty() => drop(workers.remove(0)),
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
                _ = holds.changed() => {}
                Ok(()) = phases.changed() => {
                    phase = *phases.borrow_and_update();
                    match phase {
                        Phase::Running => {}
                        Phase::Draining => workers.iter().for_each(Worker::drain),
                        Phase::Stopping => workers.iter().for_each(Worker::stop),
                    }
                }
            }
        }
    }
}
