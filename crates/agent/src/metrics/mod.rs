//! What `GET /metrics` tells: the view by [`regrow_control::metrics`], and what only the running agent knows.
//!
//! The store and the queue are asked by the leader alone, and not waited for: where one does not answer, its numbers are
//! missing and all others are there.

mod exporter;
mod timed_store;

pub(super) use timed_store::TimedStore;
