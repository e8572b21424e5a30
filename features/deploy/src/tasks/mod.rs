//! The tasks of one deploy.

pub(crate) mod builder;
pub(crate) mod checkout;
pub(crate) mod cleanup;
pub(crate) mod fetcher;
mod images;
pub(crate) mod previews;
pub(crate) mod reporter;
pub(crate) mod uploads;
