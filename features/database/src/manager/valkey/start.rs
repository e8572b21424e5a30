//! The start of a Valkey's member, whose files may be behind or damaged.

use super::{config, primary_known_at, server_at};
use crate::decide::restart::FormerPrimary;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::store::RETRY_PAUSE;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use regrow_sys::file::if_exists;
use std::fs;
use tokio::time::Instant;

/// The address that this member starts to follow: by the other Sentinels, or else by the last primary's own record.
pub(super) async fn first_primary(manager: &Manager, settings: &Settings) -> Result<String, ManagerError> {
    let recorded = manager.store.snapshot().await?.control.primary;
    let first = InstanceId { group: manager.instance.group.clone(), slot: 0 };
    let by_record = recorded.iter().chain([&first]).find_map(|member| settings.members.get(member));
    let start = Instant::now();
    let mut has_said_why = false;
    loop {
        let by_sentinels = primary_known_to_others(manager, settings).await;
        let primary = by_sentinels.or(by_record.cloned()).ok_or(ManagerError::NoPrimary)?;
        if primary != manager.address {
            return Ok(primary);
        }
        let former = FormerPrimary {
            has_served: recorded.is_some(),
            is_empty: config::is_empty(manager),
            is_any_replica_up: is_any_other_up(manager, settings).await,
        };
        if !former.awaits_failover(start.elapsed()) {
            return Ok(primary);
        }
        if !std::mem::replace(&mut has_said_why, true) {
            say("regrow: this member still counts as the primary, and waits for a replica to take over");
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// For a server that has given up before it was ready, as it does on a damaged file.
/// The next start copies the primary's data, if another member has that role.
pub(super) async fn set_aside_files(manager: &Manager, settings: &Settings, primary: &str) -> Result<(), ManagerError> {
    if primary == manager.address || config::is_empty(manager) {
        return Ok(());
    }
    let info = server_at(manager, settings, primary).await?.info().await?;
    if info.text("role") != Some("master") || info.flag("loading") {
        return Ok(());
    }
    let files = config::files(manager);
    let aside = files.with_extension("damaged");
    if_exists(fs::remove_dir_all(&aside)).map_err(cannot("delete", &aside))?;
    fs::rename(&files, &aside).map_err(cannot("rename", &files))?;
    say(format!("regrow: this replica cannot load its files, so they are now in {}", aside.display()));
    Ok(())
}

async fn primary_known_to_others(manager: &Manager, settings: &Settings) -> Option<String> {
    for address in other_addresses(manager, settings) {
        if let Ok(primary) = primary_known_at(manager, settings, address).await {
            return Some(primary);
        }
    }
    None
}

async fn is_any_other_up(manager: &Manager, settings: &Settings) -> bool {
    for address in other_addresses(manager, settings) {
        if server_at(manager, settings, address).await.is_ok() {
            return true;
        }
    }
    false
}

fn other_addresses<'a>(manager: &'a Manager, settings: &'a Settings) -> impl Iterator<Item = &'a String> {
    settings.members.iter().filter(|(member, _)| **member != manager.instance).map(|(_, address)| address)
}
