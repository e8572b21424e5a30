//! Measures and stops the workers from before a reload.

use super::{SocketError, Sockets};
use crate::decide::old_workers::OldWorker;
use rustix::process::{Signal, kill_process};

/// The newest first.
pub(crate) async fn list(sockets: &Sockets) -> Result<Vec<OldWorker>, SocketError> {
    let mut workers = Vec::new();
    for pid in sockets.old_workers().await? {
        if let Some(connections) = sockets.old_connections(pid).await
            && let Some(bytes) = private_bytes(pid)
        {
            workers.push(OldWorker { pid, connections, bytes });
        }
    }
    Ok(workers)
}

/// Closes its connections, as the master does after `mworker-max-reloads`.
pub(crate) fn stop(worker: OldWorker) {
    // It may have exited by itself.
    let _ = kill_process(regrow_node::signal::pid(worker.pid), Signal::TERM);
}

fn private_bytes(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kibibytes = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next())?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}
