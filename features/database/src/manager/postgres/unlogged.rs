//! Keeps the rows of unlogged tables through an import.
//!
//! Patroni starts each server as a replica, which empties them.

use super::client::Server;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;

/// It has no time limit.
pub(super) async fn keep_rows(server: &Server) -> Result<(), ManagerError> {
    let output = program::output_for(&mut server.catalog_psql(), include_str!("unlogged.sql")).await?;
    let tables = output.trim();
    if !tables.is_empty() {
        say(format!(
            "warning: each start of the database empties unlogged tables, so these are logged from now on: {tables}"
        ));
    }
    Ok(())
}
