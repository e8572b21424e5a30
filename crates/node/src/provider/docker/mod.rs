//! Instances as containers of this node's Docker: started, found again, watched and stopped.
//!
//! **Flow.** The agent creates each container with restart policy `no`, so that nobody else starts it. It watches the
//! container's first process as it watches processes: the kernel reports the end at once, also while Docker is restarted.
//! Docker's events then say how it ended, and the container is removed.
//!
//! **Guarantees.** Only containers with this agent's labels and names are touched. A slot has at most one container. An
//! agent that was killed finds its containers again by their [`record`]s, even while Docker does not answer.
//!
//! **Errors.** `Unavailable`: Docker does not answer. Nothing here waits for it; the planners decide what follows.
//!
//! Why so: `docs/design/0058-containers.md`.

mod archive;
mod bridge;
mod changes;
mod checks;
mod create;
mod engine;
mod events;
mod image;
mod image_user;
mod inventory;
mod leftovers;
mod login;
mod network;
mod one_off;
mod output;
mod prepare;
pub(crate) mod record;
mod socket;
mod start;
mod stop;
mod volume;
mod watch;
mod written;

pub use archive::SavedImage;
pub use changes::ContainerChanges;
pub use image::LocalImage;
pub use login::Login;
pub use written::{EarlierFiles, WrittenPaths};

use super::process::record::Folder;
use crate::error::io_error;
use crate::secrets::SecretReader;
use engine::Engine;
use futures_util::future::join_all;
use record::State;
use regrow_model::container::RunningContainer;
use regrow_model::observed::WorldError;
use regrow_model::process::ProcessId;
use regrow_model::{Found, Handle, InstanceId, Observation};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{OwnedMutexGuard, mpsc};
use watch::Watched;

/// The containers of one node's agent, and their images.
#[derive(Debug)]
pub struct Containers {
    data: PathBuf,
    engine: Engine,
    secrets: SecretReader,
    seen: mpsc::Sender<Observation>,
    watched: Mutex<BTreeMap<InstanceId, Arc<Watched>>>,
    /// Held while the containers of a slot are started, stopped or removed.
    slots: Mutex<BTreeMap<InstanceId, Arc<tokio::sync::Mutex<()>>>>,
    /// Held while a network is created: Docker before 25 would create two with one name.
    networks: tokio::sync::Mutex<()>,
    /// Held while the list of our images is rewritten.
    own_images: Mutex<()>,
    is_rootless: tokio::sync::OnceCell<bool>,
    changes: tokio::sync::watch::Sender<()>,
}

impl Containers {
    pub(crate) fn new(data: PathBuf, secrets: SecretReader, seen: mpsc::Sender<Observation>) -> Containers {
        let (watched, slots, networks, own_images, is_rootless, changes) = Default::default();
        Containers {
            data,
            engine: Engine::default(),
            secrets,
            seen,
            watched,
            slots,
            networks,
            own_images,
            is_rootless,
            changes,
        }
    }

    /// Whether Docker answers. What could not be removed while it did not is removed now.
    pub async fn find(self: &Arc<Self>) -> Result<(), WorldError> {
        self.engine.client().await?;
        let containers = self.clone();
        tokio::spawn(async move { containers.remove_leftovers().await });
        Ok(())
    }

    /// The container of an incarnation, while it runs.
    pub(crate) fn container(&self, instance: &InstanceId, incarnation: u64) -> Option<RunningContainer> {
        self.watched(instance, incarnation).map(|watched| watched.container)
    }

    /// Whether an incarnation was started as a container, with or without success.
    pub(crate) fn had(&self, instance: &InstanceId, incarnation: u64) -> bool {
        matches!(record::read(&self.folder(instance)), Ok(Some(state)) if state.incarnation == incarnation)
    }

    /// Finds the containers from before a restart of the agent, and watches those that run.
    ///
    /// Errors: a record cannot be read. Its container may run, so nothing is said of any.
    pub(crate) async fn adopt(self: &Arc<Self>) -> Result<Vec<Found>, WorldError> {
        let cannot = |source| io_error("cannot find out which containers run here", &source);
        let mut adopting = Vec::new();
        for instance in super::process::ids(&self.data.join("instances")).map_err(cannot)? {
            let state = record::read(&self.folder(&instance)).map_err(cannot)?;
            adopting.extend(state.map(|state| self.adopt_one(instance, state)));
        }
        Ok(join_all(adopting).await)
    }

    async fn adopt_one(self: &Arc<Self>, instance: InstanceId, mut state: State) -> Found {
        let incarnation = state.incarnation;
        if state.container.is_none()
            && state.exit.is_none()
            && let Ok(client) = self.engine.client().await
        {
            // The agent ended during the start.
            let running = start::running(&client, &self.name(&instance, incarnation)).await;
            state.container = running.ok().flatten();
            // If this fails, the next agent asks Docker again.
            let _ = record::write(&self.folder(&instance), &state);
        }
        let (handle, exit) = match (state.alive(), state.exit.clone()) {
            (Some(container), _) => {
                self.watch(&instance, state, container);
                (Some(Handle::Docker(container)), None)
            }
            (None, Some(exit)) => (None, Some(exit)),
            (None, None) => (None, Some(self.collect(&instance, &state).await)),
        };
        Found { instance, incarnation, handle, exit }
    }

    /// The ancestors of the instances' processes: containerd runs a shim for each container.
    pub(crate) fn shims(&self) -> BTreeMap<ProcessId, InstanceId> {
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        let shim = |watched: &Watched| {
            let own = crate::proc::stat(watched.container.process.pid).ok().flatten()?;
            Some(crate::proc::stat(own.parent).ok().flatten()?.id)
        };
        watched.iter().filter_map(|(id, watched)| Some((shim(watched)?, id.clone()))).collect()
    }

    fn folder(&self, instance: &InstanceId) -> Folder {
        Folder::of(&self.data, instance)
    }

    fn name(&self, instance: &InstanceId, incarnation: u64) -> String {
        create::name(&self.data, instance, incarnation)
    }

    fn in_slot(&self, instance: &InstanceId) -> Option<Arc<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner).get(instance).cloned()
    }

    fn watched(&self, instance: &InstanceId, incarnation: u64) -> Option<Arc<Watched>> {
        self.in_slot(instance).filter(|watched| watched.state.incarnation == incarnation)
    }

    async fn lock(&self, instance: &InstanceId) -> OwnedMutexGuard<()> {
        let lock = {
            let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
            slots.retain(|_, lock| Arc::strong_count(lock) > 1);
            slots.entry(instance.clone()).or_default().clone()
        };
        lock.lock_owned().await
    }
}
