//! Gathers the facts that [`regrow_control::doctor`] judges. Changes nothing, and every call has a time limit.

mod network;
mod resources;
mod system;

pub use network::{connect, resolve};
pub use resources::{capacity, disk, memory, open_files, read_disk};
pub use system::{audit_log, is_clock_synchronised};

use regrow_control::doctor::{Reading, Unreadable};
use std::io;
use std::time::Duration;

/// Time limit for one fact. TCP repeats a lost SYN within it.
const TIMEOUT: Duration = Duration::from_secs(3);

async fn in_time<T>(read: impl Future<Output = io::Result<T>>) -> Reading<T> {
    match tokio::time::timeout(TIMEOUT, read).await {
        Ok(result) => result.map_err(Unreadable::failed),
        Err(_) => Err(Unreadable::Timeout(TIMEOUT.as_secs())),
    }
}

async fn blocking_in_time<T: Send + 'static>(read: impl FnOnce() -> io::Result<T> + Send + 'static) -> Reading<T> {
    in_time(async { tokio::task::spawn_blocking(read).await? }).await
}
