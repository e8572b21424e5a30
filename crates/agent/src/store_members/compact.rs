//! Keeps the history of the store's members near its limit. etcd compacts only every five minutes by itself, so its file and
//! its memory would depend on the busiest five minutes.

use super::etcd::HISTORY;
use crate::Agent;
use crate::background::{Task, Ticker};
use regrow_control::reconcile::Reconciler;
use regrow_store::{CompactRequest, Error, Revision};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(10);

/// A compaction reads all keys, so fewer revisions are left to etcd.
const REVISIONS_MIN: i64 = 250;

pub(super) fn task(agent: Agent) -> Task {
    Task::new("store-compact", agent, run).on_leader().every(PERIOD)
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let has_members =
        |reconciler: &Reconciler| reconciler.view().store_members.as_ref().is_some_and(|record| record.in_use);
    let mut compacted = 0;
    loop {
        // The pause gives readers time, however fast others write.
        let oldest_kept = agent.published.revision.borrow().0 - i64::from(HISTORY);
        ticker.tick().await;
        if oldest_kept < compacted + REVISIONS_MIN || !agent.inspect(has_members).await.unwrap_or(false) {
            continue;
        }
        match agent.store.compact(CompactRequest { revision: Revision(oldest_kept), physical: false }).await {
            Ok(_) | Err(Error::Compacted { .. }) => compacted = oldest_kept,
            Err(error) => tracing::debug!("cannot compact the store: {error}"),
        }
    }
}
