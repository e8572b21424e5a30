//! The decisions about databases, and the values that the leader and the managers exchange.

pub(crate) mod dump;
pub(crate) mod history;
pub(crate) mod keys;
pub(crate) mod report;
pub(crate) mod schedule;
pub(crate) mod settings;
pub(crate) mod tuning;
pub(crate) mod upkeep;
