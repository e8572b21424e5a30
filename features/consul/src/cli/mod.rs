//! `regrow service` and `regrow dns`.

/// `regrow dns`.
pub mod dns;
/// `regrow service`.
pub mod service;
