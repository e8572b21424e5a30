//! The metrics of `GET /metrics`: those of the view, from [`regrow_control::metrics`], and the running agent's own.
//!
//! Only the leader queries the store and the queue, and it does not wait for them: if one does not answer, its metrics
//! are missing and all others are present.

mod exporter;
mod timed_store;

pub(super) use timed_store::TimedStore;
