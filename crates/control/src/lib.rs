//! Runs the planners of the scheduler and of the features, and turns commands into records. Pure.
//!
//! - [`reconcile`]: the rules of the runtime, as a state machine.
//! - [`features`]: the list of the features' planners, and of their problems.
//! - [`apply`]: what users ask for, turned into records.
//! - [`status`], [`explain`], [`metrics`] and [`doctor`]: what the records say, for people and for monitoring.
//! - [`access`]: who may do what, over every API.
//! - [`workers`]: what a worker may read and write.
//! - [`template`], [`job`] and [`backup`]: the decisions about templates, runs of jobs, and snapshots of the store.

pub mod access;
pub mod apply;
pub mod backup;
pub mod doctor;
pub mod explain;
pub mod features;
pub mod job;
pub mod metrics;
pub mod reconcile;
pub mod status;
pub mod template;
pub mod workers;

#[cfg(test)]
mod scenarios;
