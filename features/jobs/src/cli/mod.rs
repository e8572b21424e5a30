//! `regrow job` and `regrow worker`.

pub mod job;
pub mod worker;
