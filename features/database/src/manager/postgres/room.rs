//! The free space of the members. After a switch to new data, no commit is acknowledged until a replica has a copy of it.

use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use std::path::Path;

/// A report changes only in such steps, so that it is rarely written.
const STEP_BYTES: u64 = 64 << 20;

pub(super) async fn report(manager: &Manager) -> Result<(), ManagerError> {
    let disk = regrow_node::doctor::read_disk(&manager.data).map_err(cannot("measure", &manager.data))?;
    let rounded = disk.bytes.free / STEP_BYTES * STEP_BYTES;
    manager.store.put(manager.store.keys.free_bytes(&manager.instance), &rounded).await
}

/// Fails if all other members have said that a copy of this folder would not fit.
pub(super) async fn check_replicas(manager: &Manager, settings: &Settings, data: &Path) -> Result<(), ManagerError> {
    if !settings.is_replicated() {
        return Ok(());
    }
    let usage = program::output(program::command("du").args(["--summarize", "--block-size=1"]).arg(data)).await?;
    let bytes = usage.split_whitespace().next().and_then(|word| word.parse::<u64>().ok());
    let needed = bytes.ok_or(ManagerError::Output("du"))? + STEP_BYTES;
    for replica in settings.members.keys().filter(|member| **member != manager.instance) {
        let free: Option<u64> = manager.store.get(manager.store.keys.free_bytes(replica)).await?;
        if free.is_none_or(|free| free >= needed) {
            return Ok(());
        }
    }
    Err(ManagerError::NoRoom { needed })
}
