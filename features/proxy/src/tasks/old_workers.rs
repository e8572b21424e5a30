//! Stops old workers of HAProxy when they have too much memory.

use crate::Proxy;
use crate::client::haproxy::{SocketError, old_workers};
use crate::decide::old_workers::to_stop;
use regrow_agent::Ticker;
use regrow_text::counted;
use std::sync::Arc;

/// Why the memory of the old workers cannot be compared with the machine's. No worker was stopped.
#[derive(Debug, thiserror::Error)]
enum MemoryError {
    #[error("{0}")]
    Machine(regrow_control::doctor::Unreadable),
    #[error(transparent)]
    Workers(#[from] SocketError),
}

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&bound_memory(&proxy).await);
    }
}

async fn bound_memory(proxy: &Proxy) -> Result<(), MemoryError> {
    let Some(sockets) = proxy.sockets.borrow().clone() else { return Ok(()) };
    let machine_bytes = regrow_node::doctor::memory().map_err(MemoryError::Machine)?.total;
    for worker in to_stop(&old_workers::list(&sockets).await?, machine_bytes) {
        let connections = counted(worker.connections as usize, "connection");
        tracing::warn!(
            "HAProxy's old workers have too much memory; stopping pid {}, which closes {connections}",
            worker.pid
        );
        old_workers::stop(worker);
    }
    Ok(())
}
