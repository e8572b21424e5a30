//! Keeps the rows of unlogged tables through an import or an upgrade.
//!
//! Patroni starts each server as a replica, which empties them.

use super::client::{Leader, Server};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;

pub(in crate::manager) async fn run(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    keep_rows(&Leader::find(manager, settings).await?.server.of_app()).await
}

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
