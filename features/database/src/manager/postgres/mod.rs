//! PostgreSQL: its members with Patroni, its archive with pgBackRest, and the operations that make a new generation of its data.

pub(super) mod archive;
mod certificates;
pub(super) mod client;
mod collations;
mod dropped;
mod duties;
mod folders;
pub(super) mod founding;
mod hang;
pub(super) mod import;
pub(super) mod member;
pub(super) mod operation;
mod patroni;
mod pgbackrest;
pub(super) mod promotion;
mod quorum;
pub(super) mod restore;
mod room;
mod setup;
mod source;
mod standalone;
pub(super) mod switchover;
pub(super) mod tables;
mod transfer;
pub(super) mod unlogged;
pub(super) mod upgrade;

/// It is not called `postgres`, so that an import can treat that name like any other role.
const SUPERUSER: &str = "regrow";
const REPLICATION_USER: &str = "regrow_replication";
/// The lines of initdb's `postgresql.conf` that an app can notice.
const BASE_PARAMETERS: &str =
    "timezone = 'UTC'\nlog_timezone = 'UTC'\ndefault_text_search_config = 'pg_catalog.english'\n";
/// In memory, and private to each instance and each command. So its sockets need no password.
const RUN_FOLDER: &str = "/run/postgresql";
