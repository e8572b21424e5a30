//! The client of an agent's API, and what all commands share: their connection flags, exit codes and output.
//!
//! Agents use the same client to ask each other.

pub mod browser;
pub mod bundle;
pub mod clock;
pub mod confirm;
pub mod connection;
pub mod context;
pub mod credentials;
pub mod each_node;
pub mod exit;
pub mod format;
pub mod go_flags;
pub mod host;
pub mod imported;
pub mod keys;
pub mod node;
pub mod plan;
pub mod progress;
pub mod restored_store;
pub mod run_log;
pub mod runtime;
pub mod saved_login;
pub mod snapshot_file;
pub mod ssh;
pub mod store_target;
pub mod target;
pub mod wait;
