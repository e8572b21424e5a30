//! `regrow job` and `regrow worker`.

pub mod job;
/// `regrow worker`.
pub mod worker;
