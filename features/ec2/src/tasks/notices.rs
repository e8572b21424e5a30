//! On a spot instance, reads EC2's notices and records them for the leader.

use regrow_agent::{Agent, Ticker};
use regrow_aws::Metadata;
use regrow_control::reconcile::Command;
use regrow_ec2_planner::machines::{Request, watches_notices};
use regrow_model::machines::Notice;
use regrow_node::clock::now;
use std::time::Duration;

/// As AWS recommends.
pub(crate) const INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    let mut metadata = Metadata::new();
    while let Ok(node) = agent.inspect(|it| watches_notices(it.view(), it.node()).then(|| it.node().clone())).await {
        if let Some(node) = node {
            let result = match &mut metadata {
                Some(metadata) => crate::client::notice(metadata, now()).await,
                None => Err("AWS_EC2_METADATA_DISABLED is set".to_owned()),
            };
            let result = match result {
                Ok(notice) if notice != Notice::default() => {
                    let request = Box::new(Request::Notice(node, notice));
                    agent.ask(Command::Machines(request)).await.map(drop).map_err(|error| error.to_string())
                }
                other => other.map(drop),
            };
            if let Some(why) = ticker.report(&result) {
                tracing::warn!("cannot watch for spot interruptions, so this machine may end without a warning: {why}");
            }
        }
        ticker.tick().await;
    }
}
