//! Apps: their commands, `/api/apps`, and the work of releases that needs files or the network. `app_planner` decides.
//!
//! For each app the leader runs `builder`. Every node runs `checkout` and `cleanup`. They do not wait for each other. Each
//! reads the records and submits what it found, so it can be stopped at any time.

// The client uses only a part of the shared modules.
#![cfg_attr(not(feature = "agent"), allow(dead_code))]

#[cfg(feature = "agent")]
pub mod api;
#[cfg(feature = "agent")]
mod build_output;
pub mod cli;
pub mod client;
#[cfg(feature = "agent")]
pub mod context;
pub mod decide;
#[cfg(feature = "agent")]
mod doctor;
#[cfg(feature = "agent")]
pub mod file_store;
#[cfg(feature = "agent")]
mod peers;
#[cfg(feature = "agent")]
mod requests;
#[cfg(feature = "agent")]
mod start;
#[cfg(feature = "agent")]
pub mod tasks;
pub mod wire;

#[cfg(feature = "agent")]
pub use start::{GitSource, start};
