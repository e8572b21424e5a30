//! Noticing the end of a container at once: the kernel reports the end of its first process, and with that all others end.

use super::engine::RECONNECT_EVERY;
use super::record::{self, State};
use super::{Containers, events, leftovers, output};
use crate::provider::process::unseen;
use regrow_model::container::RunningContainer;
use regrow_model::observed::WorldError;
use regrow_model::process::Exit;
use regrow_model::{Handle, InstanceId, Observation};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch as channel;
use tokio::task::JoinHandle;

/// Longest wait for Docker after the end of a container: for its exit code, and again for its removal.
pub(super) const DOCKER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait for the rest of its output, which can be all that Docker keeps.
const OUTPUT_WAIT_MAX: Duration = Duration::from_secs(15);

/// A container that is watched.
#[derive(Debug)]
pub(super) struct Watched {
    pub(super) state: State,
    pub(super) container: RunningContainer,
    pub(super) paused: Arc<AtomicBool>,
    /// How it ended; set once, by the watch.
    pub(super) exit: channel::Sender<Option<Exit>>,
    /// A stop is under way: its outcome reports the end, and no observation does.
    pub(super) stopping: Mutex<bool>,
}

/// The tasks that read from Docker about one container.
struct Streams {
    /// Its id, or else its name.
    container: String,
    events: JoinHandle<Option<Exit>>,
    output: JoinHandle<String>,
}

impl Containers {
    /// Watches a container until its end, which may have come already.
    pub fn watch(self: &Arc<Self>, instance: &InstanceId, state: State, container: RunningContainer) {
        let (paused, stopping) = Default::default();
        let watched = Arc::new(Watched { state, container, paused, exit: channel::Sender::new(None), stopping });
        self.watched.lock().unwrap_or_else(PoisonError::into_inner).insert(instance.clone(), watched.clone());
        self.changes.send_replace(());
        tokio::spawn(self.clone().report_end(instance.clone(), watched));
    }

    /// How a container ended that was not watched. Copies its output, and removes it.
    pub async fn collect(&self, instance: &InstanceId, state: &State) -> Exit {
        self.finish(instance, state, self.streams(instance, state, Arc::default())).await.0
    }

    async fn report_end(self: Arc<Self>, instance: InstanceId, watched: Arc<Watched>) {
        let incarnation = watched.state.incarnation;
        let streams = self.streams(&instance, &watched.state, watched.paused.clone());
        crate::pidfd::ended(watched.container.process).await;
        // Docker takes a while to say how it ended, and accepts connections for it meanwhile. Sending fails only when the
        // agent ends, and the next one finds out again.
        let _ = self.seen.send(Observation::Ending { instance: instance.clone(), incarnation }).await;
        let (exit, is_removed) = self.finish(&instance, &watched.state, streams).await;
        self.watched.lock().unwrap_or_else(PoisonError::into_inner).remove(&instance);
        self.changes.send_replace(());
        // Under the lock, so that either a stop or this task reports the end.
        let is_stopped = {
            let stopping = watched.stopping.lock().unwrap_or_else(PoisonError::into_inner);
            watched.exit.send_replace(Some(exit.clone()));
            *stopping
        };
        if !is_stopped {
            let handle = Some(Handle::Docker(watched.container));
            let _ = self.seen.send(Observation::Exited { instance, incarnation, handle, exit }).await;
        }
        if !is_removed {
            self.remove_leftovers().await;
        }
    }

    fn streams(&self, instance: &InstanceId, state: &State, paused: Arc<AtomicBool>) -> Streams {
        let container = state.container.map_or_else(|| self.name(instance, state.incarnation), |it| it.id.to_string());
        let logs = self.folder(instance).logs();
        Streams {
            events: tokio::spawn(events::follow(self.engine.clone(), container.clone(), state.clone(), paused)),
            output: tokio::spawn(output::copy(
                self.engine.clone(),
                container.clone(),
                state.clone(),
                logs,
                self.secrets.clone(),
            )),
            container,
        }
    }

    /// Also returns whether the container is removed. Otherwise it is a leftover.
    async fn finish(&self, instance: &InstanceId, state: &State, streams: Streams) -> (Exit, bool) {
        let unknown = unseen();
        let folder = self.folder(instance);
        let exit = result(streams.events, DOCKER_WAIT_MAX).await.flatten();
        let tail = result(streams.output, if exit.is_some() { OUTPUT_WAIT_MAX } else { RECONNECT_EVERY }).await;
        if tail.is_none() {
            output::note(&folder, state, "the last lines may be missing: Docker did not deliver them in time");
        }
        let tail = tail.unwrap_or_default();
        let mut exit = Exit { at: unknown.at, tail, ..exit.unwrap_or(unknown) };
        // The agent's own signals go through Docker too.
        let is_stopping = |watched: Arc<Watched>| *watched.stopping.lock().unwrap_or_else(PoisonError::into_inner);
        exit.reason.take_if(|_| self.in_slot(instance).is_some_and(is_stopping));
        output::note(&folder, state, &format!("{instance} {exit}"));
        // If this fails, the next agent says that it does not know how the container ended.
        let _ = record::write(&folder, &State { exit: Some(exit.clone()), ..state.clone() });
        let removal = async {
            let client = self.engine.client().await?;
            // Saving them must not delay the report of its end.
            let has_unsaved_files = self.unsaved_changes(&client, instance, &streams.container).await?.is_some();
            if !has_unsaved_files {
                leftovers::remove(&client, &streams.container).await?;
            }
            Ok::<_, WorldError>(!has_unsaved_files)
        };
        let is_removed = matches!(tokio::time::timeout(DOCKER_WAIT_MAX, removal).await, Ok(Ok(true)));
        (exit, is_removed)
    }
}

/// The result of a task, if it ends in time.
async fn result<T>(mut task: JoinHandle<T>, longest: Duration) -> Option<T> {
    if let Ok(ended) = tokio::time::timeout(longest, &mut task).await {
        return ended.ok();
    }
    task.abort();
    task.await.ok()
}
