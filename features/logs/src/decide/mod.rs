//! Lines, queries, indexes and the protocols of log servers. Nothing here touches a file or the network.

pub(crate) mod clashes;
pub(crate) mod counts;
pub(crate) mod delivery;
pub(crate) mod encoder;
pub(crate) mod entry;
mod fields;
pub(crate) mod found;
pub(crate) mod grouping;
pub(crate) mod histogram;
pub(crate) mod index;
mod json;
pub(crate) mod line;
mod logfmt;
pub(crate) mod protocol;
pub(crate) mod query;
pub(crate) mod source;
pub(crate) mod victoria;
