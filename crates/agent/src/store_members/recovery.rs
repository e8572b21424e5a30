//! The agent's part of `regrow store recover`: this node's member goes on alone.
//!
//! The request is a file, because an agent that started without its store serves no API.

use super::MemberProcess;
use crate::background::{Task, Ticker};
use std::path::PathBuf;
use std::time::Duration;

/// The file in the data folder that asks for a recovery. The agent removes it when it has begun.
pub const REQUEST: &str = "etcd/recover";

/// An older request is from a command that was killed. The majority may be back by now.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(30);

pub(crate) fn task(process: MemberProcess, data: PathBuf) -> Task {
    Task::new("store-recovery", (process, data.join(REQUEST)), run).every(Duration::from_secs(2))
}

async fn run((process, request): (MemberProcess, PathBuf), mut ticker: Ticker) {
    loop {
        if let Ok(written) = request.metadata().and_then(|file| file.modified())
            && std::fs::remove_file(&request).is_ok()
            && written.elapsed().unwrap_or_default() < REQUEST_AGE_MAX
        {
            tracing::warn!("recovering the store: the member on this node goes on without the others");
            if let Err(why) = process.go_on_alone().await {
                tracing::error!("cannot recover the store: {why}");
            }
        }
        ticker.tick().await;
    }
}
