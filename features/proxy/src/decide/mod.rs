//! The pure parts: HAProxy's configuration and commands, its figures, and when a certificate is due.

pub(crate) mod backend_id;
pub(crate) mod canary;
pub(crate) mod config;
pub(crate) mod failover;
pub(crate) mod history;
pub(crate) mod latency;
pub(crate) mod old_workers;
pub(crate) mod renewal;
pub(crate) mod rotation;
pub(crate) mod session;
pub(crate) mod stat;
#[cfg(test)]
mod tests;
pub(crate) mod traffic;
pub(crate) mod unreachable;
