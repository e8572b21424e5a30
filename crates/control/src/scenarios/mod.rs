//! Tests in which a command goes through several planners.

mod backups;
mod cluster_backups;
mod data;
mod problems;
mod relayed_backups;
mod roles;
mod room;
mod store;
