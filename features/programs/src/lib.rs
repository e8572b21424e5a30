//! The programs that Regrow installs for databases and backups, as finished files with known checksums.
//!
//! **Flow.** `programs.json` names the packages, and `scripts/lock_programs.py` pins their files in `programs.lock`.
//! A node that needs a file gets it from a control node that has it. If none has, one downloads it and keeps it.
//!
//! **Guarantees.** A file is used only if it has its checksum. A download goes on when its caller is gone, so a new leader
//! finds it. Design: `docs/design/0080-databases.md`.

mod api;
mod cache;
mod catalog;
mod downloads;
mod sources;

pub use cache::DownloadError;
pub use catalog::{PinnedFile, ProgramSet};
pub use downloads::Downloads;

use regrow_agent::{Agent, Feature, Task, Ticker};

/// Starts the route, and removes the files of earlier releases.
pub fn start(agent: &Agent) -> Feature {
    let tasks = vec![Task::new("old-program-files", cache::FileCache::in_data(&agent.data), remove_unpinned)];
    let apis = if agent.is_worker() { Vec::new() } else { vec![api::api(agent.clone())] };
    Feature { tasks, apis, ..Feature::default() }
}

async fn remove_unpinned(cache: cache::FileCache, ticker: Ticker) {
    ticker.report(&cache.remove_unpinned().await);
    ticker.ran();
    std::future::pending().await
}
