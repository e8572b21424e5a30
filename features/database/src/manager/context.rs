//! The facts that a manager gets from its group.

use super::error::{ManagerError, cannot};
use super::store::DatabaseStore;
use crate::credentials::Credentials;
use crate::decide::settings::Settings;
use crate::decide::tuning::NodeSize;
use regrow_control::doctor::resources::Capacity;
use regrow_model::database::variable;
use regrow_model::{InstanceId, Name};
use regrow_node::doctor;
use regrow_text::Secret;
use std::path::PathBuf;
use std::str::FromStr;
use tokio::signal::unix::{SignalKind, signal};

/// Taken for the memory of a node that does not show it.
const MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

pub(super) struct Manager {
    /// The instance that it is, or runs beside.
    pub(super) instance: InstanceId,
    /// The address that this instance listens on.
    pub(super) address: String,
    /// The folder with this instance's data.
    pub(super) data: PathBuf,
    pub(super) credentials: Credentials,
    pub(super) store: DatabaseStore,
}

impl Manager {
    pub(super) fn of_environment() -> Result<Manager, ManagerError> {
        let name: Name = read(variable::NAME)?;
        let credentials = Credentials::of(Secret::new(read::<String>(variable::KEY)?));
        Ok(Manager {
            instance: read("INSTANCE")?,
            address: read("ADDRESS")?,
            data: read(variable::DATA)?,
            store: DatabaseStore::new(&name, credentials.store_token()),
            credentials,
        })
    }

    pub(super) fn node_size(&self, settings: &Settings) -> Result<NodeSize, ManagerError> {
        let memory = doctor::memory().map_or(MEMORY_BYTES_DEFAULT, |memory| memory.total);
        let neighbours = settings.neighbours.get(&self.instance).copied().unwrap_or_default();
        Ok(NodeSize::new(memory, self.disk()?.total, settings.is_small, neighbours))
    }

    /// The bytes of the disk that has its data.
    pub(super) fn disk(&self) -> Result<Capacity, ManagerError> {
        Ok(doctor::read_disk(&self.data).map_err(cannot("measure", &self.data))?.bytes)
    }
}

/// Ends when the instance is to stop. From this call on, the signal no longer ends the process.
pub(super) fn stop_signal() -> Result<impl Future<Output = ()>, ManagerError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(cannot("handle", "SIGTERM"))?;
    Ok(async move { _ = terminate.recv().await })
}

fn read<T: FromStr>(name: &'static str) -> Result<T, ManagerError> {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).ok_or(ManagerError::Variable(name))
}
