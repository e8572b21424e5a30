//! Tends the queue, and runs the hooks of instances.

pub(crate) mod cluster;
pub(crate) mod hooks;
