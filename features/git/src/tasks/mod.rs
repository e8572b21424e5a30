//! The tasks for apps from git.

pub(crate) mod fetcher;
pub(crate) mod previews;
pub(crate) mod reporter;
