//! The free space of the members. A primary needs some for each commit, and a replica for the copy of new data.

use super::switchover;
use crate::decide::room::{self, ReplicaRoom};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use std::collections::BTreeMap;
use std::path::Path;

pub(super) async fn report(manager: &Manager) -> Result<(), ManagerError> {
    let free_bytes = room::rounded(manager.disk()?.free);
    manager.store.put(manager.store.keys.free_bytes(&manager.instance), &free_bytes).await
}

/// A primary with a full disk refuses writes, but Patroni sees no failure. So it asks for a switchover to a replica with room.
pub(super) async fn hand_over_if_full(
    manager: &Manager,
    settings: &Settings,
    replicas: impl Iterator<Item = &InstanceId>,
) -> Result<(), ManagerError> {
    if !room::is_full(manager.disk()?.free) {
        return Ok(());
    }
    let replicas = reported_room(manager, replicas).await?;
    let Some(successor) = replicas.successor() else { return Ok(()) };
    say(format!("regrow: the disk of this primary is full, so {successor} takes over"));
    switchover::run(manager, settings, &manager.instance, Some(successor)).await
}

/// Fails if all other members have said that a copy of this folder would not fit.
pub(super) async fn check_replicas(manager: &Manager, settings: &Settings, data: &Path) -> Result<(), ManagerError> {
    if !settings.is_replicated() {
        return Ok(());
    }
    let needed = room::needed_for(folder_bytes(data).await?);
    let replicas = settings.members.keys().filter(|member| **member != manager.instance);
    if reported_room(manager, replicas).await?.may_have(needed) { Ok(()) } else { Err(ManagerError::NoRoom { needed }) }
}

async fn reported_room(
    manager: &Manager,
    replicas: impl Iterator<Item = &InstanceId>,
) -> Result<ReplicaRoom, ManagerError> {
    let mut free_bytes = BTreeMap::new();
    for replica in replicas {
        free_bytes.insert(replica.clone(), manager.store.get(manager.store.keys.free_bytes(replica)).await?);
    }
    Ok(ReplicaRoom(free_bytes))
}

async fn folder_bytes(folder: &Path) -> Result<u64, ManagerError> {
    let usage = program::output(program::command("du").args(["--summarize", "--block-size=1"]).arg(folder)).await?;
    let bytes = usage.split_whitespace().next().and_then(|word| word.parse().ok());
    bytes.ok_or(ManagerError::Output("du"))
}
