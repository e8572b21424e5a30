//! The free space of the members. A primary needs some for each commit, and a replica for the copy of new data.

use super::switchover;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use std::path::Path;

/// A report changes only in such steps, so that it is rarely written.
const STEP_BYTES: u64 = 64 << 20;
/// With less, a new primary would soon hand its role on again.
const SUCCESSOR_BYTES_MIN: u64 = 4 * STEP_BYTES;

pub(super) async fn report(manager: &Manager) -> Result<(), ManagerError> {
    let rounded = own_free_bytes(manager)? / STEP_BYTES * STEP_BYTES;
    manager.store.put(manager.store.keys.free_bytes(&manager.instance), &rounded).await
}

/// A primary with a full disk refuses writes, but Patroni sees no failure. So it asks for a switchover to a replica with room.
pub(super) async fn hand_over_if_full(
    manager: &Manager,
    settings: &Settings,
    replicas: impl Iterator<Item = &InstanceId>,
) -> Result<(), ManagerError> {
    if own_free_bytes(manager)? >= STEP_BYTES {
        return Ok(());
    }
    for replica in replicas {
        if reported_free_bytes(manager, replica).await?.is_some_and(|free| free >= SUCCESSOR_BYTES_MIN) {
            say(format!("regrow: the disk of this primary is full, so {replica} takes over"));
            return switchover::run(manager, settings, &manager.instance, Some(replica)).await;
        }
    }
    Ok(())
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
        if reported_free_bytes(manager, replica).await?.is_none_or(|free| free >= needed) {
            return Ok(());
        }
    }
    Err(ManagerError::NoRoom { needed })
}

fn own_free_bytes(manager: &Manager) -> Result<u64, ManagerError> {
    Ok(regrow_node::doctor::read_disk(&manager.data).map_err(cannot("measure", &manager.data))?.bytes.free)
}

async fn reported_free_bytes(manager: &Manager, member: &InstanceId) -> Result<Option<u64>, ManagerError> {
    manager.store.get(manager.store.keys.free_bytes(member)).await
}
