//! The I/O of inventories on this machine: queries, the last good answers, and files with a marked block.

mod cache;
mod shared_file;
mod sql;

pub(crate) use cache::Cache;
pub(crate) use shared_file::SharedFile;
pub(crate) use sql::query;
