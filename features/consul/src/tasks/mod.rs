//! Runs registered checks, and follows the service files.

pub(crate) mod checks;
pub(crate) mod files;
pub(crate) mod watches;
