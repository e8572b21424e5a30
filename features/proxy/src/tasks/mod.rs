//! The background tasks. Endpoints have one of their own, so that they never wait for the store, a secret or a check of files.

pub(crate) mod canaries;
pub(crate) mod certificates;
pub(crate) mod dns;
pub(crate) mod endpoints;
pub(crate) mod failover;
pub(crate) mod floating;
pub(crate) mod history;
pub(crate) mod old_workers;
pub(crate) mod reach;
pub(crate) mod report;
pub(crate) mod supervisor;
pub(crate) mod traffic;
pub(crate) mod visitors;
