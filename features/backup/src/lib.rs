//! Backups of the instances' data with restic, and moves of that data: `regrow backup`, and `--with-data`.
//!
//! **Flow.** `backup_planner` decides. The leader's task turns each step into orders (`order`) for the
//! nodes. A node runs restic in a [`helper`] process, against a repository at the target or on a control node (`api::repositories`).
//!
//! **Guarantees.** An order ends with its connection, and can be repeated. A worker gets the password of its own repositories
//! only, and can delete nothing there. Design: `docs/design/0078-backups.md`.

// The client uses only a part of the shared modules.
#![cfg_attr(not(feature = "agent"), allow(dead_code))]

#[cfg(feature = "agent")]
mod api;
/// `regrow backup`.
pub mod cli;
#[cfg(feature = "agent")]
mod client;
pub mod cluster;
#[cfg(feature = "agent")]
mod database;
#[cfg(feature = "agent")]
mod error;
#[cfg(feature = "agent")]
pub mod helper;
#[cfg(feature = "agent")]
mod order;
#[cfg(feature = "agent")]
mod start;
#[cfg(feature = "agent")]
mod tasks;
mod wire;

#[cfg(feature = "agent")]
pub use start::start;
