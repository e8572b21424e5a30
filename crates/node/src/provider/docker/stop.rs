//! Stopping a container: a signal to its first process, a grace, SIGKILL.

use super::watch::{DOCKER_WAIT_MAX, Watched};
use super::{Containers, engine, record};
use crate::error::{error, failed, io_error};
use crate::provider::process::unseen;
use bollard::query_parameters::KillContainerOptionsBuilder;
use nix::sys::signal::Signal;
use regrow_model::container::RunningContainer;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::Exit;
use regrow_model::{InstanceId, Outcome};
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::timeout;

/// Longest wait for the end of a killed container.
const KILL_WAIT_MAX: Duration = Duration::from_secs(10);

impl Containers {
    /// Stops an incarnation, or finds it gone.
    pub async fn stop(&self, instance: &InstanceId, incarnation: u64, signal: &str, grace: Duration) -> Outcome {
        let _slot = self.lock(instance).await;
        let stopped = async {
            if let Some(watched) = self.watched(instance, incarnation) {
                return self.stop_watched(&watched, crate::signal::named(signal)?, grace).await;
            }
            // Without Docker, what a failed start has left is removed later.
            if self.in_slot(instance).is_none()
                && let Ok(client) = self.engine.client().await
            {
                self.clear_slot(&client, instance).await?;
            }
            let state = record::read(&self.folder(instance)).ok().flatten();
            Ok(state.and_then(|state| state.exit).unwrap_or_else(unseen))
        };
        match stopped.await {
            Ok(exit) => Outcome::Stopped { exit },
            Err(refusal) => failed(None, error(refusal.kind, format!("cannot stop {instance}: {refusal}"))),
        }
    }

    /// SIGTERM, the default, means the `STOPSIGNAL` of the image if it has one.
    pub(super) async fn stop_watched(
        &self,
        watched: &Watched,
        signal: Signal,
        grace: Duration,
    ) -> Result<Exit, WorldError> {
        let set_stopping = |is| *watched.stopping.lock().unwrap_or_else(PoisonError::into_inner) = is;
        set_stopping(true);
        let own = watched.state.stop_signal.as_deref().filter(|own| !own.is_empty() && signal == Signal::SIGTERM);
        let name = own.unwrap_or(signal.as_str());
        self.end(watched.container, name, grace).await.inspect_err(|_| set_stopping(false))?;
        let mut exit = watched.exit.subscribe();
        let exit = exit.wait_for(Option::is_some).await.ok().and_then(|exit| exit.clone());
        Ok(exit.unwrap_or_else(unseen))
    }

    async fn end(&self, container: RunningContainer, signal: &str, grace: Duration) -> Result<(), WorldError> {
        for (signal, wait) in [(signal, grace), ("SIGKILL", KILL_WAIT_MAX)] {
            self.signal(container, signal).await?;
            if timeout(wait, crate::pidfd::ended(container.process)).await.is_ok() {
                return Ok(());
            }
        }
        let text = format!("container {} still runs {KILL_WAIT_MAX:?} after SIGKILL", container.id.short());
        Err(error(WorldErrorKind::Timeout, text))
    }

    /// Sends a signal to a container's first process. A paused container is unpaused, so that it can act on it.
    ///
    /// Docker is asked, because an agent that is not root may do that. If Docker does not answer, the kernel is.
    pub async fn signal(&self, container: RunningContainer, signal: &str) -> Result<(), WorldError> {
        let id = container.id.to_string();
        let asked = async {
            let client = self.engine.client().await?.with_timeout(DOCKER_WAIT_MAX);
            let state = engine::inspect(&client, &id).await.ok().and_then(|container| container.state);
            if state.is_some_and(|state| state.paused == Some(true)) {
                let _ = client.unpause_container(&id).await;
            }
            let options = KillContainerOptionsBuilder::default().signal(signal).build();
            client.kill_container(&id, Some(options)).await.map_err(|source| engine::refused("Docker refused", &source))
        };
        let Err(refusal) = asked.await else { return Ok(()) };
        let sent = crate::signal::send(container.process, signal.parse().unwrap_or(Signal::SIGTERM));
        if let Err(source) = thaw(container) {
            tracing::debug!("cannot thaw container {}: {source}", container.id.short());
        }
        sent.map(drop).map_err(|source| io_error(refusal.text, &source))
    }
}

/// Unpauses a container without Docker, which hangs if a pause meets the start of a check's command. With cgroup v1, a
/// paused process does not even act on SIGKILL.
fn thaw(container: RunningContainer) -> std::io::Result<()> {
    let groups = std::fs::read_to_string(format!("/proc/{}/cgroup", container.process.pid))?;
    let freezer = groups.lines().find_map(|line| line.split_once(":freezer:"));
    // Another process may have got its process id.
    match freezer.filter(|(_, group)| group.contains(&container.id.to_string())) {
        Some((_, group)) => std::fs::write(format!("/sys/fs/cgroup/freezer{group}/freezer.state"), "THAWED"),
        None => Ok(()),
    }
}
