//! The tasks of the leader, and that of each spot instance.

mod calls;
pub(crate) mod group;
pub(crate) mod notices;
pub(crate) mod pools;
