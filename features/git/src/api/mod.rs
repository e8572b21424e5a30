//! The requests of forges.

mod signature;
pub(crate) mod webhook;
