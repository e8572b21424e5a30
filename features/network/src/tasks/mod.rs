//! The background tasks.

pub(crate) mod hosts;
pub(crate) mod probe;
pub(crate) mod setup;
