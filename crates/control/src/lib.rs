//! What decides. Pure: functions from the [`regrow_model::View`] and the time to a [`regrow_model::Plan`].
//!
//! - [`access`]: who may do what, over every API.
//! - [`features`]: the planners, one folder a noun.
//! - [`governor`]: which of what they want may happen now.
//! - [`exec`]: a command on many hosts.
//! - [`metrics`]: the numbers that monitoring reads.
//! - [`explain`]: why something is as it is, for people.
//! - [`apply`]: what users ask for, turned into records.
//! - [`reconcile`]: the rules of the runtime, as a state machine.
//! - [`status`]: the cluster at a glance.

pub mod access;
pub mod apply;
pub mod doctor;
pub mod explain;
pub mod features;
pub mod governor;
pub mod metrics;
pub mod reconcile;
pub mod status;
pub mod workers;

#[cfg(any(test, feature = "suite"))]
#[doc(hidden)]
pub mod world;
