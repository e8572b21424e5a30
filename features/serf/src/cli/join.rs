use clap::Args;
use regrow_api::wire::members::{JoinRequest as Wanted, JoinResponse as Joined};
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::node;
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_model::desired::NodeGoal;
use serde_json::{Map, Value};
use std::time::Duration;

/// Join a cluster through one or more of its members
///
/// One member that answers is enough: it knows the others.
///
/// Examples:
///   regrow serf join 10.0.0.7
///   regrow serf join web-1.example:7946 web-2.example:7946
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Join {
    /// Members to contact, as HOST[:PORT]. Default port: 7946
    #[arg(value_name = "ADDR", required = true)]
    addresses: Vec<String>,
    /// Also run event handlers for user events from before the join
    #[arg(long)]
    replay: bool,
}

impl Join {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let wanted = Wanted { addresses: self.addresses, replay: self.replay };
        let client = target.client()?;
        let joined: Joined = client.post("/api/join", &wanted).await?;
        let status: Status = client.get("/api/status").await?;
        let here = status.nodes.iter().find(|node| Some(&node.name) == status.node.as_ref());
        if let Some(here) = here.filter(|node| node.goal == Some(NodeGoal::Leave)) {
            node::order(&client, &here.name, "ready", None).await?;
        }
        for (address, why) in &joined.failed {
            say(format!("cannot join through {address}: {why}"));
        }
        print(&format!("joined through {}\n", joined.joined.join(", ")))
    }
}

/// Leave the cluster; the agent keeps running
///
/// The instances of this node move to other nodes first, as with `regrow node
/// drain`. To return to the cluster, run `regrow serf join`.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Leave {
    /// How long to wait until the instances have moved
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

impl Leave {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let status: Status = client.get("/api/status").await?;
        if let Some(here) = status.node.filter(|_| status.nodes.len() > 1) {
            let since = node::order(&client, &here, "leave", None).await?;
            node::until_empty(&client, &here, since, self.wait).await?;
        }
        let _: Map<String, Value> = client.post("/api/leave", &Map::<String, Value>::new()).await?;
        print("left the cluster\n")
    }
}

/// Remove a failed member from the cluster
///
/// The other members stop trying to reach it. A member that is still alive
/// rejoins by itself.
///
/// Examples:
///   regrow serf force-leave web-3
///   regrow serf force-leave web-3 --prune
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct ForceLeave {
    /// Name of the member
    #[arg(value_name = "NAME")]
    name: String,
    /// Also remove it from the list of members now, instead of after some time
    #[arg(long)]
    prune: bool,
}

impl ForceLeave {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let wanted = regrow_api::wire::members::ForceLeave { name: self.name, prune: self.prune };
        let client = target.client()?;
        match client.post::<Map<String, Value>>("/api/gossip/force-leave", &wanted).await {
            // After a restart, gossip does not know nodes that failed before. The store does.
            Err(failure) if failure.code == Code::NotFound => match wanted.name.parse() {
                Ok(name) => {
                    regrow_client::node::order(&client, &name, "stop", None).await.map(drop).map_err(|_| failure)
                }
                Err(_) => Err(failure),
            },
            left => left.map(drop),
        }
    }
}
