//! A control node's side of its workers. `regrow_control::workers` decides, and [`crate::uplink`] is the other side.
//!
//! **Flow.** A `session` begins with the worker's `registration`. The loop then sends its records through the `outboxes` and its `send_queue`, with
//! their secrets `resealed`, and its `calls` go to the store. `liveness` probes the workers that fall silent.
//!
//! **Guarantees.** A slow worker holds up nobody: its session ends when its outbox is full.

mod calls;
mod encoder;
mod liveness;
mod outboxes;
mod registration;
mod resealed;
mod send_queue;
mod session;

pub(crate) use outboxes::{FeedRequest, Outboxes};

use crate::uplink::wire::UPLINK;
use crate::{Agent, Feature, Task};
use axum::http::Method;
use regrow_api::access::Guard;
use regrow_api::mount::{Api, Permission};
use regrow_control::access::Asked;
use regrow_control::workers::SilenceWatch;
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

const PERMISSIONS: &[Permission] = &[(UPLINK, |_| Asked::Uplink)];

/// Calls of all workers that are at the store at a time. Together they are more than the leader's new slots, so a slow store
/// delays new instances rather than the reports about those that have started.
const STORE_CALLS_MAX: usize = 512;
/// The same for workers that connect. They do not wait behind the others, because their leases are running out.
const REGISTRATIONS_MAX: usize = 32;

/// The state that the sessions of a control node share.
struct Workers {
    agent: Agent,
    guard: Guard,
    /// That of the loop and the store. A call that ran beside its connection would wake another thread for each of its steps.
    runtime: Handle,
    /// The URL of this node's etcd API.
    etcd: Option<String>,
    /// The latest session of each worker, and when it counts as silent. It stays after the connection has ended.
    deadlines: Mutex<SilenceWatch<Instant>>,
    /// This node's `ca.crl`.
    revocations: watch::Sender<Option<String>>,
    store_calls: Semaphore,
    registrations: Semaphore,
}

/// Starts to take workers.
pub(crate) fn start(agent: &Agent, guard: &Guard, etcd: Option<String>) -> Feature {
    let workers = Arc::new(Workers {
        agent: agent.clone(),
        guard: guard.clone(),
        runtime: Handle::current(),
        etcd,
        deadlines: Mutex::default(),
        revocations: watch::Sender::default(),
        store_calls: Semaphore::new(STORE_CALLS_MAX),
        registrations: Semaphore::new(REGISTRATIONS_MAX),
    });
    Feature {
        tasks: vec![Task::new("workers", workers.clone(), liveness::run).every(liveness::IDLE_PERIOD)],
        apis: vec![
            Api::new(UPLINK, PERMISSIONS)
                .internal(Method::PUT, UPLINK, "The session of a worker with its control node.", session::open)
                .with_state(workers),
        ],
        ..Feature::default()
    }
}
