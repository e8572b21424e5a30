//! The background tasks.

mod claim;
mod cluster;
mod images;
pub(crate) mod leader;
mod moving;
mod relay;
mod repository;
mod restore;
mod snapshot;
mod step;
mod take;
mod verify;

use crate::error::OrderError;
use regrow_agent::Ticker;
use regrow_sys::file::if_exists;
use std::path::PathBuf;
use std::time::Duration;

/// Time between two looks at the instances that are stopping.
const POLL: Duration = Duration::from_millis(50);
/// The longest time that a backup or a move keeps instances stopped for its second pass.
const STOPPED_TIME_MAX: Duration = Duration::from_secs(600);

/// Removes the temporary files of an earlier agent, once.
pub(crate) async fn remove_abandoned(folder: PathBuf, ticker: Ticker) {
    ticker.report(&if_exists(tokio::fs::remove_dir_all(folder).await));
    ticker.ran();
    std::future::pending().await
}

fn stopped_too_long() -> OrderError {
    OrderError::StoppedTooLong(humantime::format_duration(STOPPED_TIME_MAX).to_string())
}
