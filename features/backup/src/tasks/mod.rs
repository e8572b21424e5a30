//! The background tasks.

pub(crate) mod leader;
mod restore;
mod step;

use regrow_agent::Ticker;
use regrow_sys::file::if_exists;
use std::path::PathBuf;

/// Removes the temporary files of an earlier agent, once.
pub(crate) async fn remove_abandoned(folder: PathBuf, ticker: Ticker) {
    ticker.report(&if_exists(tokio::fs::remove_dir_all(folder).await));
    ticker.ran();
    std::future::pending().await
}
