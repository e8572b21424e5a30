//! Bounds the memory of HAProxy's old workers. One open websocket keeps such a process, with all its routes and certificates.

/// Together they may have the machine's memory divided by this.
const MEMORY_DIVISOR: u64 = 8;

/// A process from before a reload, which finishes its connections.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct OldWorker {
    pub(crate) pid: u32,
    pub(crate) connections: u64,
    pub(crate) bytes: u64,
}

/// The workers to stop: those with the fewest connections, and of those the oldest.
///
/// `workers`: the newest first. That one stays, because it has the requests that were running at the last reload.
pub(crate) fn to_stop(workers: &[OldWorker], machine_bytes: u64) -> Vec<OldWorker> {
    let mut used: u64 = workers.iter().map(|worker| worker.bytes).sum();
    let mut candidates: Vec<OldWorker> = workers.iter().skip(1).rev().copied().collect();
    candidates.sort_by_key(|worker| worker.connections);
    let mut stopped = Vec::new();
    for worker in candidates {
        if used <= machine_bytes / MEMORY_DIVISOR {
            break;
        }
        used -= worker.bytes;
        stopped.push(worker);
    }
    stopped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fewest_connections_are_closed() {
        let workers =
            [(4, 1), (3, 2), (2, 90), (1, 2)].map(|(pid, connections)| OldWorker { pid, connections, bytes: 10 });
        for (machine_bytes, expected) in [(320, &[][..]), (319, &[1]), (160, &[1, 3]), (0, &[1, 3, 2])] {
            let stopped: Vec<u32> = to_stop(&workers, machine_bytes).iter().map(|worker| worker.pid).collect();
            assert_eq!(stopped, expected, "with {machine_bytes} bytes");
        }
    }
}
