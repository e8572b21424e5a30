//! The tasks of the leader: one for each target, and those that poll for all of them.

pub(crate) mod readings;
pub(crate) mod target;
