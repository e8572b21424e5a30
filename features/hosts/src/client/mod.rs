//! Connects to hosts, and reads the sources of inventories.

pub(crate) mod sources;
pub(crate) mod ssh;
