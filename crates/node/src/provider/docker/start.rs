//! Starting a container.

use super::engine::{self, refused, status};
use super::record::{self, State};
use super::{Containers, create, image, leftovers, output};
use crate::clock::now;
use crate::error::{error, failed, io_error};

use crate::provider::process::unseen;
use crate::release::Release;
use bollard::Docker;
use bollard::models::NetworkConnectRequest;
use bollard::query_parameters::CreateContainerOptionsBuilder;
use nix::sys::signal::Signal;
use regrow_model::container::{Container, ContainerId, RunningContainer};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::ProcessId;
use regrow_model::{Handle, InstanceId, Outcome};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Grace for another incarnation that still runs when a new one starts.
const OLDER_GRACE: Duration = Duration::from_secs(5);
/// Stands for the first process of a container that ended before it was inspected. No process has this id.
const ENDED: ProcessId = ProcessId { pid: 0, start_ticks: 0 };

impl Containers {
    /// Starts a container, or finds the one that this incarnation has already.
    pub async fn start(
        self: &Arc<Self>,
        instance: &InstanceId,
        incarnation: u64,
        container: &Container,
        listen: Option<&(String, u16)>,
    ) -> Outcome {
        let _slot = self.lock(instance).await;
        if let Some(running) = self.container(instance, incarnation) {
            return Outcome::Started { handle: Handle::Docker(running), adopted: true };
        }
        match self.try_start(instance, incarnation, container, listen).await {
            Ok(running) => Outcome::Started { handle: Handle::Docker(running), adopted: false },
            // It is recorded for the whole node.
            Err(refusal) if refusal.kind == WorldErrorKind::Unavailable => failed(None, refusal),
            Err(refusal) => failed(None, error(refusal.kind, format!("cannot start {instance}: {refusal}"))),
        }
    }

    /// `None`: Docker was never asked to start this incarnation. An interrupted start counts as a run with an unknown end.
    pub(crate) async fn earlier_start(&self, instance: &InstanceId, incarnation: u64) -> io::Result<Option<Outcome>> {
        let _slot = self.lock(instance).await;
        if let Some(running) = self.container(instance, incarnation) {
            return Ok(Some(Outcome::Started { handle: Handle::Docker(running), adopted: true }));
        }
        let state = record::read(&self.folder(instance))?.filter(|state| state.incarnation == incarnation);
        Ok(state.map(|state| Outcome::Stopped { exit: state.exit.unwrap_or_else(unseen) }))
    }

    async fn try_start(
        self: &Arc<Self>,
        instance: &InstanceId,
        incarnation: u64,
        container: &Container,
        listen: Option<&(String, u16)>,
    ) -> Result<RunningContainer, WorldError> {
        if let Some(older) = self.in_slot(instance) {
            self.stop_watched(&older, Signal::SIGTERM, OLDER_GRACE).await?;
        }
        let folder = self.folder(instance);
        let cannot = |source| io_error(format!("cannot keep its state in {}", folder.path().display()), &source);
        let mut state = State {
            incarnation,
            container: None,
            boot: crate::proc::boot().unwrap_or_default().to_owned(),
            since: now(),
            logs: container.logs,
            secrets: container.secrets.values().map(|variable| variable.secret.clone()).collect(),
            release: container.mounts.iter().map(|it| &it.source).find(|it| Release::around(it).is_some()).cloned(),
            port: container.publish.as_ref().filter(|publish| !publish.udp).map(|publish| publish.inside),
            stop_signal: None,
            exit: None,
        };
        // From here on the next agent looks for the container.
        record::write(&folder, &state).map_err(cannot)?;
        let running = match self.run(instance, container, listen, &mut state).await {
            Ok(running) => running,
            Err(refusal) => {
                let _ = record::write(&folder, &State { exit: Some(unseen()), ..state });
                return Err(refusal);
            }
        };
        state.container = Some(running);
        // If this fails, the next agent asks Docker for the container.
        let _ = record::write(&folder, &state);
        self.watch(instance, state, running);
        Ok(running)
    }

    /// Creates and starts it.
    async fn run(
        &self,
        instance: &InstanceId,
        container: &Container,
        listen: Option<&(String, u16)>,
        state: &mut State,
    ) -> Result<RunningContainer, WorldError> {
        let client = self.engine.client().await?;
        self.clear_slot(&client, instance).await?;
        if let Some((address, port)) = listen.cloned() {
            crate::blocking(move || crate::port::must_be_free(&address, port, "cannot publish its port")).await??;
        }
        let deleted =
            || error(WorldErrorKind::NoImage, format!("image {} was deleted on this node", container.image_name));
        let image = image::inspect_pinned(&client, &container.image).await?.ok_or_else(deleted)?;
        state.stop_signal = image.config.as_ref().and_then(|config| config.stop_signal.clone());
        let container = self.prepare(&client, instance, container, &image).await?;
        let options = CreateContainerOptionsBuilder::default().name(&self.name(instance, state.incarnation)).build();
        let body = create::body(&self.data, instance, state.incarnation, &container);
        let created = client.create_container(Some(options), body).await;
        let id = created.map_err(|source| refused("cannot create its container", &source))?.id;
        let note = format!("{instance} incarnation {} starts as container {id:.12}", state.incarnation);
        output::note(&self.folder(instance), state, &note);
        if let Some(user) = container.user.as_ref().or(image.config.as_ref().and_then(|config| config.user.as_ref())) {
            super::image_user::give_new_folders(&client, &id, &container, user).await;
        }
        let given = self.give_written(&client, instance, &id, &container).await;
        let started = start_created(&client, instance, &container, &id).await;
        if started.is_err() {
            // If this fails too, the container is a leftover.
            let _ = leftovers::remove(&client, &id).await;
        } else if let Err(error) = self.note_given(instance, &given) {
            tracing::warn!("{instance}: cannot note that it has the files of its last container: {error}");
        }
        started
    }
}

/// A container and its first process; `None`: it does not run.
pub(super) async fn running(client: &Docker, container: &str) -> Result<Option<RunningContainer>, WorldError> {
    let found = match engine::inspect(client, container).await {
        Ok(found) => found,
        Err(source) if status(&source) == Some(404) => return Ok(None),
        Err(source) => return Err(refused("cannot inspect its container", &source)),
    };
    let id = found.id.as_deref().and_then(ContainerId::parse);
    let pid = found.state.and_then(|state| u32::try_from(state.pid?).ok()).filter(|pid| *pid > 0);
    let Some((id, pid)) = id.zip(pid) else { return Ok(None) };
    let stat = crate::proc::stat(pid).map_err(|source| io_error(format!("cannot watch pid {pid}"), &source))?;
    Ok(stat.map(|stat| RunningContainer { id, process: stat.id }))
}

async fn start_created(
    client: &Docker,
    instance: &InstanceId,
    container: &Container,
    id: &str,
) -> Result<RunningContainer, WorldError> {
    // Docker before 25 takes only one network with the creation.
    for network in container.networks.iter().skip(1) {
        let request = NetworkConnectRequest {
            container: id.to_owned(),
            endpoint_config: Some(create::endpoint(instance, container)),
        };
        let joined = client.connect_network(network, request).await;
        joined.map_err(|source| refused(&format!("cannot join the network {network}"), &source))?;
    }
    client.start_container(id, None).await.map_err(|source| refused("Docker refused", &source))?;
    // A container that has ended already was started all the same: the watch reports how it ended, which may be a success.
    let ended = ContainerId::parse(id).map(|id| RunningContainer { id, process: ENDED });
    let no_id = || error(WorldErrorKind::Other, format!("Docker gave its container the invalid id {id:?}"));
    running(client, id).await?.or(ended).ok_or_else(no_id)
}
