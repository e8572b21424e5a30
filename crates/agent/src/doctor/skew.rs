//! Measures this node's clock against the cluster's, for the log, the metrics and `clock` checks.

use super::prober::Prober;
use crate::gossip::GossipHandle;
use crate::task::TaskSet;
use regrow_control::doctor::clock::{FIX, Offset};
use regrow_control::doctor::peers::{self, SAMPLE_SIZE};
use regrow_control::metrics::{MetricKind, Page};
use regrow_model::Name;
use regrow_node::World;
use regrow_node::clock::ClockSteps;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Time between two measurements.
const INTERVAL: Duration = Duration::from_secs(30);
/// The same while the offset is over the limit, so that checks pass soon after the repair.
const SKEWED_INTERVAL: Duration = Duration::from_secs(5);
/// How often the monitor looks for a reason to measure early.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The latest measurement.
pub(crate) struct ClockOffset(watch::Receiver<Option<Offset>>);

impl ClockOffset {
    /// Writes the metric. It has no value while the offset is unknown.
    pub(crate) fn write(&self, page: &mut Page) {
        let help = "How far this node's clock is ahead of the median of the cluster's clocks.";
        let mut metric = page.metric("regrow_clock_offset_seconds", MetricKind::Gauge, help);
        if let Some(offset) = *self.0.borrow() {
            metric.add(&[], offset.ahead_ms as f64 / 1_000.0);
        }
    }
}

pub(super) fn monitor(prober: Prober, node: Name, world: World, tasks: &mut TaskSet) -> ClockOffset {
    let (latest, offset) = watch::channel(None);
    tasks.spawn(run(prober, node, world, latest));
    ClockOffset(offset)
}

async fn run(prober: Prober, node: Name, world: World, latest: watch::Sender<Option<Offset>>) {
    let Some(gossip) = &prober.gossip else { return };
    let (mut steps, mut is_skewed) = (ClockSteps::default(), false);
    loop {
        let members = member_count(gossip).await;
        let Ok(all) = prober.peers().await else { return };
        let offset = Offset::median(&prober.clocks(&peers::sample(&all, node.as_str())).await);
        world.set_clock_offset(offset.map(|offset| offset.ahead_ms));
        latest.send_replace(offset);
        if let Some(offset) = offset.filter(|offset| offset.is_over_limit() != is_skewed) {
            is_skewed = offset.is_over_limit();
            match is_skewed {
                true => tracing::warn!("this node's clock is {offset}; fix: {FIX}"),
                false => tracing::info!("this node's clock agrees with the cluster again"),
            }
        }
        let due = Instant::now() + if is_skewed { SKEWED_INTERVAL } else { INTERVAL };
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if steps.look().is_some() || Instant::now() >= due || member_count(gossip).await != members {
                break;
            }
        }
    }
}

/// Capped, so that a join does not make every node of a large cluster measure.
async fn member_count(gossip: &GossipHandle) -> Option<usize> {
    gossip.living().await.ok().map(|living| living.min(SAMPLE_SIZE))
}
