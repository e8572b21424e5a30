//! The tasks of one deploy.

pub mod builder;
pub(crate) mod checkout;
pub(crate) mod cleanup;
pub(crate) mod disk_reserve;
mod images;
pub mod server_build;
pub mod sites;
pub(crate) mod uploads;
pub(crate) mod variables;
pub(crate) mod written;
