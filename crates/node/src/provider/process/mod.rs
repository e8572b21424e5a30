//! Instances as processes of this node: started, found again, watched and stopped.
//!
//! The agent holds nothing that an instance needs: it may be killed at any time, and finds everything again through
//! `DATA/instances/` ([`record`]). Identity is pid and start time, so a pid that the kernel gave to somebody else is
//! never taken for an instance.

mod one_off;
pub mod record;
mod start;
mod stop;
mod watch;

use crate::clock::now;
use crate::error::io_error;
use crate::proc;
use crate::shim::command::ShimCommand;
use record::{Folder, State};
use regrow_sys::file::if_exists;

use regrow_model::observed::WorldError;
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{Found, Handle, InstanceId, Observation};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, watch as channel};

/// The instances of one node.
#[derive(Debug)]
pub(crate) struct Instances {
    data: PathBuf,
    shim: ShimCommand,
    seen: mpsc::Sender<Observation>,
    watched: Mutex<BTreeMap<InstanceId, Arc<Watched>>>,
}

/// A process that is watched.
#[derive(Debug)]
struct Watched {
    state: State,
    folder: Folder,
    /// How it ended; set once, by the watch.
    exit: channel::Sender<Option<Exit>>,
    /// A stop is under way: its outcome tells of the end, and no observation does.
    stopping: Mutex<bool>,
}

impl Instances {
    pub(crate) fn new(data: PathBuf, shim: ShimCommand, seen: mpsc::Sender<Observation>) -> Instances {
        Instances { data, shim, seen, watched: Mutex::default() }
    }

    /// Where an instance's files are.
    pub(crate) fn folder(&self, instance: &InstanceId) -> Folder {
        Folder::of(&self.data, instance)
    }

    /// The process of a life, when it is alive.
    pub(crate) fn process(&self, instance: &InstanceId, incarnation: u64) -> io::Result<Option<ProcessId>> {
        let state = self.folder(instance).state()?.filter(|state| state.incarnation == incarnation);
        Ok(state.and_then(|state| state.alive()))
    }

    /// Finds every instance of an earlier life of the agent, and watches those that are alive.
    ///
    /// Errors: what cannot be read may run, so nothing is said of any.
    pub(crate) async fn adopt(&self) -> Result<Vec<Found>, WorldError> {
        let all = self.data.join("instances");
        let cannot = |path: &Path, source: &io::Error| {
            io_error(format!("cannot find out what runs here: cannot read {}", path.display()), source)
        };
        let mut found = Vec::new();
        for instance in ids(&all).map_err(|source| cannot(&all, &source))? {
            let folder = self.folder(&instance);
            wait_for_a_beginning(&folder).await;
            let state = folder.state().map_err(|source| cannot(&folder.state_file(), &source))?;
            let Some(state) = state else { continue };
            let incarnation = state.incarnation;
            let process = state.alive();
            let exit = if process.is_some() {
                self.watch(&instance, state, folder);
                None
            } else {
                watch::sweep(&folder, &state).await;
                Some(watch::ended(&folder, &state).await)
            };
            found.push(Found { instance, incarnation, handle: process.map(Handle::Process), exit });
        }
        Ok(found)
    }

    /// The shims of the instances that run. All processes of an instance descend from its shim, which takes on orphans.
    pub(crate) fn shims(&self) -> BTreeMap<ProcessId, InstanceId> {
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        watched.iter().map(|(id, watched)| (watched.state.shim, id.clone())).collect()
    }

    fn watched(&self, instance: &InstanceId) -> Option<Arc<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner).get(instance).cloned()
    }
}

/// The instances that have a folder, in order.
pub(crate) fn ids(folder: &Path) -> io::Result<Vec<InstanceId>> {
    let Some(entries) = if_exists(std::fs::read_dir(folder))? else { return Ok(Vec::new()) };
    let mut ids = Vec::new();
    for entry in entries {
        ids.extend(entry?.file_name().to_str().and_then(|name| name.parse().ok()));
    }
    ids.sort();
    Ok(ids)
}

/// A shim that holds the slot but has not noted its process yet was ordered just before the agent died.
async fn wait_for_a_beginning(folder: &Folder) {
    /// Longest wait: a shim needs milliseconds.
    const WAIT_MAX: Duration = Duration::from_secs(5);
    const LOOK_EVERY: Duration = Duration::from_millis(5);
    let begun_at = tokio::time::Instant::now();
    while begun_at.elapsed() < WAIT_MAX && is_locked(folder) {
        match folder.state() {
            Ok(Some(state)) if state.is_of_this_boot() && proc::is_alive(state.shim) => return,
            // The caller gets the same error, and reports it.
            Err(_) => return,
            Ok(_) => {}
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Whether a shim holds the slot, as far as anybody can tell. It is asked with a shared lock, for a moment: a shim that
/// begins just then tries again.
fn is_locked(folder: &Folder) -> bool {
    match std::fs::File::open(folder.lock()) {
        Ok(lock) => rustix::fs::flock(&lock, rustix::fs::FlockOperation::NonBlockingLockShared).is_err(),
        Err(source) => source.kind() != io::ErrorKind::NotFound,
    }
}

/// An end that nobody saw.
pub(super) fn unseen() -> Exit {
    Exit { code: None, signal: None, at: now(), reason: None, tail: String::new() }
}
