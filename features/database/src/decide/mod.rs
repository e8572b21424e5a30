//! The decisions about databases, and the values that the leader and the managers exchange.

pub(crate) mod backups;
pub(crate) mod dump;
pub(crate) mod history;
pub(crate) mod keys;
pub(crate) mod locale;
pub(crate) mod loss;
pub(crate) mod primary;
pub(crate) mod promotion;
pub(crate) mod quorum;
pub(crate) mod report;
pub(crate) mod restart;
pub(crate) mod restorable;
pub(crate) mod room;
pub(crate) mod row_security;
pub(crate) mod schedule;
pub(crate) mod settings;
pub(crate) mod source_settings;
pub(crate) mod standstill;
pub(crate) mod tables;
pub(crate) mod transfer;
pub(crate) mod tuning;
pub(crate) mod update;
pub(crate) mod upkeep;
