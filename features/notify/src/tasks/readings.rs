//! Polls runs and disks for all targets. A reading that fails keeps its last value.

use crate::Notifier;
use crate::decide::Readings;
use regrow_agent::Agent;

use regrow_api::wire::UsageQuery;
use regrow_control::doctor::resources::Capacity;
use regrow_model::RunId;
use regrow_model::run::Run;
use regrow_queue::limits::LISTED_MAX;
use regrow_queue::{Error, Queue};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Sender;
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(2);
/// Asking all nodes makes each of them measure its instances.
const OTHER_DISKS_INTERVAL: Duration = Duration::from_secs(60);
/// Runs that are listed first. A busy queue is asked for more.
const PAGE: usize = 32;

/// How far the queue was read.
#[derive(Default)]
struct RunCursor {
    newest_ended: Option<RunId>,
    /// The queue lists runs by their start, so a long one may end behind the page.
    live: BTreeSet<RunId>,
}

pub(crate) async fn poll_runs(queue: Arc<dyn Queue>, readings: Sender<Readings>) {
    let mut cursor = RunCursor::default();
    loop {
        if let Ok(runs) = cursor.advance(&*queue).await {
            readings.send_modify(|readings| runs.iter().for_each(|run| readings.add_run(run)));
        }
        sleep(INTERVAL).await;
    }
}

pub(crate) async fn poll_own_disk(notifier: Arc<Notifier>, readings: Sender<Readings>) {
    let Ok(node) = notifier.agent.inspect(|it| it.node().clone()).await else { return };
    loop {
        let is_store_full = notifier.agent.store.status().await.ok().map(|status| status.no_space);
        let disk = regrow_node::doctor::disk(notifier.agent.data.clone()).await;
        readings.send_modify(|readings| {
            readings.disks.extend(disk.map(|disk| (node.clone(), disk.bytes)));
            readings.is_store_full = is_store_full.or(readings.is_store_full);
        });
        sleep(INTERVAL).await;
    }
}

pub(crate) async fn poll_other_disks(agent: Agent, readings: Sender<Readings>) {
    loop {
        if agent.others().await > 0 {
            let nodes = agent.usage(UsageQuery::default()).await.unwrap_or_default().nodes.into_iter();
            let disks = nodes.map(|it| (it.node, Capacity { free: it.disk_available_bytes, total: it.disk_bytes }));
            readings.send_modify(|readings| readings.disks.extend(disks));
        }
        sleep(OTHER_DISKS_INTERVAL).await;
    }
}

impl RunCursor {
    /// The runs that have ended since the last call, and some earlier ones.
    async fn advance(&mut self, queue: &dyn Queue) -> Result<Vec<Run>, Error> {
        let mut limit = PAGE;
        let (mut ended, live) = loop {
            let runs = queue.list(true, limit).await?;
            let (ended, live): (Vec<Run>, Vec<Run>) = runs.into_iter().partition(|run| run.state.is_final());
            let new = ended.iter().filter(|run| Some(&run.id) > self.newest_ended.as_ref()).count();
            if new.max(live.len()) < limit || limit == LISTED_MAX {
                break (ended, live.into_iter().map(|run| run.id).collect());
            }
            limit = LISTED_MAX.min(limit * 8);
        };
        let listed: BTreeSet<RunId> = ended.iter().map(|run| run.id.clone()).collect();
        for id in &(&self.live - &live) - &listed {
            ended.extend(queue.get(id).await?);
        }
        *self = RunCursor { newest_ended: listed.last().cloned(), live };
        Ok(ended)
    }
}
