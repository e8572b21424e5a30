//! What inventories need of this machine: queries, the last good answers, and files with a marked block.

mod cache;
mod shared_file;
mod sql;

pub use cache::Cache;
pub use shared_file::SharedFile;
pub use sql::query;
