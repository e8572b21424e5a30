//! The first data of a database: empty, or from the archive after the loss of its cluster.

use super::operation::{Running, replace_data};
use super::standalone::{Standalone, initdb};
use super::{restore, setup};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;

/// Any member may try this. Only one succeeds.
pub(super) async fn found(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let prepare = async |running: &Running<'_>| match &running.history {
        Some(history) if history.is_lost => restore::prepare(manager, settings, running, None).await,
        Some(_) => Err(ManagerError::Busy("its first start".to_owned())),
        None if settings.has_had_data => Err(ManagerError::HistoryLost),
        None => prepare_empty(manager, settings, running).await,
    };
    replace_data(manager, settings, "its first start", prepare).await
}

pub(in crate::manager) async fn start_empty(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let prepare = async |running: &Running<'_>| prepare_empty(manager, settings, running).await;
    replace_data(manager, settings, "a start with empty data", prepare).await
}

/// Starts a new server with the app's roles and its empty database. Also returns its major version.
pub(super) async fn start_new(
    manager: &Manager,
    settings: &Settings,
    running: &Running<'_>,
) -> Result<(Standalone, u32), ManagerError> {
    let version = running.history.as_ref().map_or(settings.first_version, |history| history.current.version);
    initdb(version, &running.data()).await?;
    let standalone = Standalone::start(version, &running.data()).await?;
    setup::first(&standalone.server, &manager.credentials).await?;
    setup::logins(&standalone.server, &manager.credentials, settings).await?;
    Ok((standalone, version))
}

async fn prepare_empty(manager: &Manager, settings: &Settings, running: &Running<'_>) -> Result<u32, ManagerError> {
    let (standalone, version) = start_new(manager, settings, running).await?;
    setup::extensions(&standalone.server, settings).await?;
    standalone.stop().await?;
    Ok(version)
}
