//! Noticing an end at once: the kernel makes a pidfd readable when its process ends (pidfd_open(2)).

use super::record::{Folder, State};
use super::{Instances, Watched, unseen};
use crate::proc;
use regrow_model::process::{Exit, ProcessId};
use regrow_model::{Handle, InstanceId, Observation};
use rustix::process::{PidfdFlags, Signal};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch as channel;

/// Longest wait for the shim's note of how its process ended. It takes about a millisecond, unless the node is starved. Without
/// the note, a release command that has succeeded counts as failed.
const EXIT_WAIT_MAX: Duration = Duration::from_secs(2);
/// Time before the second look for the note; each later one waits twice as long.
const EXIT_LOOK_FIRST: Duration = Duration::from_millis(1);
/// Time between two rounds of ending what a dead shim left behind.
const SWEEP_EVERY: Duration = Duration::from_millis(1);
/// Most rounds of ending what a dead shim left behind; each kills every process that is there, so more than a few
/// mean that something cannot be killed.
const SWEEP_ROUNDS_MAX: usize = 100;
/// Time before processes that could not be read are read again.
const UNREADABLE_PAUSE: Duration = Duration::from_millis(100);

impl Instances {
    /// Watches a process until its end, which may have come already.
    pub(super) fn watch(&self, instance: &InstanceId, state: State, folder: Folder) -> Arc<Watched> {
        let mut all = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(watched) = all.get(instance).filter(|watched| watched.state == state) {
            return watched.clone();
        }
        let (exit, _) = channel::channel(None);
        let watched = Arc::new(Watched { state, folder, exit, stopping: Mutex::new(false) });
        all.insert(instance.clone(), watched.clone());
        let (instance, seen, observed) = (instance.clone(), self.seen.clone(), watched.clone());
        tokio::spawn(async move {
            let exit = observed.end().await;
            // Under the lock, so that a stop that begins now either is told of or sees the end.
            let told = {
                let stopping = observed.stopping.lock().unwrap_or_else(PoisonError::into_inner);
                observed.exit.send_replace(Some(exit.clone()));
                *stopping
            };
            if !told {
                let incarnation = observed.state.incarnation;
                // Fails only when the agent ends, and then it will be found again.
                let handle = Some(Handle::Process(observed.state.process));
                let _ = seen.send(Observation::Exited { instance, incarnation, handle, exit }).await;
            }
        });
        watched
    }
}

impl Watched {
    /// Waits for the end. When the shim ends first, the instance is ended too: without a shim its output blocks it
    /// and its end is lost.
    async fn end(&self) -> Exit {
        let shim_ended = async {
            crate::pidfd::ended(self.state.shim).await;
            sweep(&self.folder, &self.state).await;
            // A process that could not be swept has not ended.
            while proc::is_alive(self.state.process) {
                tokio::time::sleep(UNREADABLE_PAUSE).await;
                sweep(&self.folder, &self.state).await;
            }
        };
        tokio::select! {
            biased;
            () = crate::pidfd::ended(self.state.process) => {}
            () = shim_ended => {}
        }
        let exit = ended(&self.folder, &self.state).await;
        sweep(&self.folder, &self.state).await;
        exit
    }
}

/// How a life ended, as far as its shim notes it within [`EXIT_WAIT_MAX`].
pub(super) async fn ended(folder: &Folder, state: &State) -> Exit {
    let incarnation = state.incarnation;
    let begun_at = tokio::time::Instant::now();
    let mut pause = EXIT_LOOK_FIRST;
    loop {
        if let Some(exit) = folder.exit_of(incarnation) {
            return exit;
        }
        let noting = state.is_of_this_boot() && proc::is_alive(state.shim);
        if !noting || begun_at.elapsed() >= EXIT_WAIT_MAX {
            // The note may have come between the two looks.
            return folder.exit_of(incarnation).unwrap_or_else(unseen);
        }
        tokio::time::sleep(pause).await;
        pause *= 2;
    }
}

/// Ends everything that a shim which is gone left behind: all that is still in the session that it led. A shim that ended
/// in order has left nothing and says so, which spares reading every process of the machine.
pub(super) async fn sweep(folder: &Folder, state: &State) {
    if !state.is_of_this_boot() || proc::is_alive(state.shim) || folder.is_swept(state.incarnation) {
        return;
    }
    for _ in 0..SWEEP_ROUNDS_MAX {
        // A session's id is not given to another process while the session has members, so these are ours; but a
        // session whose members are all gone may be anybody's by now, and then its leader is alive and younger.
        if matches!(proc::stat(state.shim.pid), Ok(Some(stat)) if stat.id != state.shim) {
            return;
        }
        let session = state.shim.pid;
        let Ok(all) = crate::blocking(proc::all).await else { return };
        let Ok(all) = all else {
            // Nobody can say what is left.
            tokio::time::sleep(UNREADABLE_PAUSE).await;
            continue;
        };
        let left = all.iter().filter(|stat| stat.session == session && stat.state != b'Z').map(|stat| stat.id);
        let left: Vec<ProcessId> = left.collect();
        if left.is_empty() {
            return;
        }
        for id in left {
            // By pidfd, checked once more behind the opening: it then is this process and no other.
            if let Ok(pidfd) = rustix::process::pidfd_open(crate::signal::pid(id.pid), PidfdFlags::empty())
                && matches!(proc::find(id), Ok(true))
            {
                let _ = rustix::process::pidfd_send_signal(&pidfd, Signal::KILL);
            }
        }
        tokio::time::sleep(SWEEP_EVERY).await;
    }
}
