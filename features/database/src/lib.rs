//! The databases of apps: PostgreSQL with Patroni and pgBackRest, and Valkey with Sentinel.
//!
//! **Flow.** `database_planner` turns a database into groups of a release, and [`DatabaseInstaller`] installs their programs.
//! Each instance runs the [`manager`], which configures those programs and starts them. The leader's task and the managers
//! talk through keys in the store (`decide::keys`). `regrow db` runs a further manager in the sandbox of the primary.
//!
//! **Guarantees.** Only Patroni and Sentinel choose a primary. A restore, an import and an upgrade prepare new data beside the
//! old, and switch to it in one transaction. Design: `docs/design/0080-databases.md`.

// The client uses only a part of the shared modules.
#![cfg_attr(not(feature = "agent"), allow(dead_code))]

/// `regrow db`.
pub mod cli;
#[cfg(feature = "agent")]
mod credentials;
mod decide;
#[cfg(feature = "agent")]
mod install;
#[cfg(feature = "agent")]
pub mod manager;
pub mod operation;
#[cfg(feature = "agent")]
mod start;
#[cfg(feature = "agent")]
mod store_access;
#[cfg(feature = "agent")]
mod tasks;

#[cfg(feature = "agent")]
pub use install::DatabaseInstaller;
#[cfg(feature = "agent")]
pub use start::start;
