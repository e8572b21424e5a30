//! The first data of a database: empty, or from the archive after the loss of its cluster.

use super::operation::{RunningOperation, replace_data};
use super::standalone::{Standalone, initdb};
use super::{restore, setup};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;

/// Any member may try this. Only one succeeds.
pub(super) async fn found(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let prepare = async |operation: &RunningOperation<'_>| match &operation.history {
        Some(history) if history.is_lost => restore::prepare(manager, settings, operation, None).await,
        Some(_) => Err(ManagerError::Busy("its first start".to_owned())),
        None if settings.has_had_data => Err(ManagerError::HistoryLost),
        None => prepare_empty(manager, settings, operation).await,
    };
    replace_data(manager, settings, "its first start", prepare).await
}

pub(in crate::manager) async fn start_empty(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let prepare = async |operation: &RunningOperation<'_>| prepare_empty(manager, settings, operation).await;
    replace_data(manager, settings, "a start with empty data", prepare).await
}

/// Starts a new server with the app's roles and its empty database. Also returns its major version.
pub(super) async fn start_new(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
) -> Result<(Standalone, u32), ManagerError> {
    let version = operation.history.as_ref().map_or(settings.first_version, |history| history.current.version);
    initdb(version, &operation.data()).await?;
    let standalone = Standalone::start(version, &operation.data()).await?;
    setup::first(&standalone.server).await?;
    setup::logins(&standalone.server, &manager.credentials, settings).await?;
    Ok((standalone, version))
}

async fn prepare_empty(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
) -> Result<u32, ManagerError> {
    let (standalone, version) = start_new(manager, settings, operation).await?;
    setup::extensions(&standalone.server, settings).await?;
    standalone.stop().await?;
    Ok(version)
}
