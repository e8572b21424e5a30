//! The background tasks.

pub(crate) mod hosts;
pub(crate) mod setup;
