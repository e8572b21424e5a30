//! Measures this node's clock against the cluster's, for the log, the metrics and `clock` checks.

use super::prober::Prober;
use crate::Agent;
use crate::background::{Task, Ticker};
use crate::gossip::GossipHandle;
use regrow_control::doctor::clock::{FIX, Offset};
use regrow_control::doctor::peers::{self, SAMPLE_SIZE};
use regrow_node::clock::ClockSteps;
use std::time::{Duration, Instant};

/// Time between two measurements.
const INTERVAL: Duration = Duration::from_secs(30);
/// The same while the offset is over the limit, so that checks pass soon after the repair.
const SKEWED_INTERVAL: Duration = Duration::from_secs(5);
/// How often the monitor looks for a reason to measure early.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn task(agent: &Agent) -> Task {
    Task::new("clock", agent.clone(), run).every(POLL_INTERVAL)
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let (gossip, prober) = (agent.gossip.as_ref(), Prober { agent: agent.clone(), gossip: agent.gossip.clone() });
    let (mut steps, mut is_skewed) = (ClockSteps::default(), false);
    loop {
        let members = member_count(gossip).await;
        let Ok(all) = prober.peers().await else { return };
        let offset = Offset::median(&prober.clocks(&peers::sample(&all, agent.node.as_str())).await);
        agent.world.set_clock_offset(offset.map(|offset| offset.ahead_ms));
        agent.clock_offset.send_replace(offset);
        if let Some(offset) = offset.filter(|offset| offset.is_over_limit() != is_skewed) {
            is_skewed = offset.is_over_limit();
            match is_skewed {
                true => tracing::warn!("this node's clock is {offset}; fix: {FIX}"),
                false => tracing::info!("this node's clock agrees with the cluster again"),
            }
        }
        let due = Instant::now() + if is_skewed { SKEWED_INTERVAL } else { INTERVAL };
        loop {
            ticker.tick().await;
            if steps.look().is_some() || Instant::now() >= due || member_count(gossip).await != members {
                break;
            }
        }
    }
}

/// Capped, so that a join does not make every node of a large cluster measure.
async fn member_count(gossip: Option<&GossipHandle>) -> Option<usize> {
    gossip?.living().await.ok().map(|living| living.min(SAMPLE_SIZE))
}
