//! Makes sure that the store and the authority's key are on several nodes.

use super::Candidate;
use super::destination::Destination;
use crate::cli::waiting::{not_yet, retry};
use crate::client::remote::RemoteMachine;
use crate::wire::HOLDERS;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo};
use regrow_client::exit::{Failure, say};
use regrow_control::status::{NodeStatus, Status, StoreMemberStatus};
use regrow_model::Name;
use regrow_text::counted;
use serde_json::Value;
use std::time::Duration;

/// The fewest members with which a store survives a loss.
pub(super) const MEMBERS: usize = 3;
/// Longer than the lease of a move that was killed.
const WAIT_MAX: Duration = Duration::from_secs(60);

const ONE_COPY: &str = "With three nodes, `regrow db add` replicates a database. Other data has one copy, on one node.\n\
    `regrow backup ls` shows its backups, and `backups.to` in the cluster's spec sends them off-site.";

/// The closing words for the user.
pub(super) struct RedundancyReport {
    /// The losses that the cluster survives.
    pub(super) summary: String,
    /// The files to keep a copy of, for a user without the recovery key.
    pub(super) key_files: Option<String>,
}

/// Works through one of the `added` nodes.
pub(super) async fn ensure(added: &[&Candidate], destination: &Destination) -> Result<RedundancyReport, Failure> {
    for node in added {
        if !node.remote.is_worker().await? {
            return ensure_through(&node.remote).await;
        }
    }
    let cluster = destination.client.as_ref().ok_or_else(|| not_yet("no control node answers"))?;
    let nodes = cluster.get::<Status>("/api/status").await?.nodes;
    Ok(RedundancyReport { summary: format!("The cluster has {}.", size(&nodes)), key_files: None })
}

fn size(nodes: &[NodeStatus]) -> String {
    match nodes.iter().filter(|node| node.worker).count() {
        0 => counted(nodes.len(), "node"),
        workers => format!("{} and {}", counted(nodes.len() - workers, "control node"), counted(workers, "worker")),
    }
}

async fn ensure_through(node: &RemoteMachine) -> Result<RedundancyReport, Failure> {
    let client = node.client();
    let Status { mut nodes, store_members, .. } = client.get("/api/status").await?;
    let count = size(&nodes);
    nodes.retain(|node| !node.worker);
    let safety = if nodes.len() < MEMBERS {
        format!("The cluster has {count}. With three control nodes, it survives the loss of any one.\n{ONE_COPY}")
    } else {
        if nodes.iter().any(|node| node.hosts_store) {
            say("Replicating the store");
        }
        let replicated = retry(WAIT_MAX, async || replicate(node).await).await;
        replicated.map_err(|failure| with_lost_members(failure, &store_members, &nodes))?;
        format!("The cluster has {count}, and survives the loss of any one.\n{ONE_COPY}")
    };
    if !client.get::<ClusterInfo>(CLUSTER_INFO).await?.shares_keys {
        let summary = format!(
            "{safety}\nIts nodes do not share their keys: copy the master key to new nodes yourself, and keep a copy of it and of \
             keys/ca.key in a safe place."
        );
        return Ok(RedundancyReport { summary, key_files: None });
    }
    let spread = async || match client.get::<Vec<Name>>(HOLDERS).await? {
        holders if holders.len() >= nodes.len().min(MEMBERS) => Ok(holders),
        holders => Err(not_yet(format!(
            "the authority's key is on {} only: is port 8500 open between the nodes?",
            counted(holders.len(), "node")
        ))),
    };
    let holders = retry(WAIT_MAX, spread).await?;
    let key_files = format!(
        "Keep a copy of these files of {} in a safe place. If all nodes are lost, a backup needs them:\n  \
         /etc/regrow/master.key     opens the secrets\n  \
         /var/lib/regrow/keys/ca.*  the certificate authority",
        holders.first().map_or("a node", Name::as_str)
    );
    Ok(RedundancyReport { summary: safety, key_files: Some(key_files) })
}

/// A new node takes the place of a failed member only when that has been removed.
fn with_lost_members(mut failure: Failure, members: &[StoreMemberStatus], nodes: &[NodeStatus]) -> Failure {
    let is_running = |name: &Name| nodes.iter().any(|node| node.name == *name);
    for lost in members.iter().map(|member| &member.node).filter(|node| !is_running(node)) {
        let hint =
            format!("the new nodes have joined, but {lost} is away; if it is lost, run `regrow node remove {lost}`");
        failure = failure.with_hint(hint);
    }
    failure
}

async fn replicate(node: &RemoteMachine) -> Result<(), Failure> {
    if node.client().get::<Status>("/api/status").await?.nodes.iter().any(|node| node.hosts_store) {
        let failed =
            |why| not_yet(format!("{why}\n  the members need etcd, and the ports 2389 and 2390 between the nodes"));
        node.regrow("store replicate --wait 30s", "").await.map_err(failed)?;
    }
    let status = node.regrow("store status --json", "").await.map_err(not_yet)?;
    match serde_json::from_str::<Value>(&status).ok().and_then(|status| status["can_lose"].as_u64()) {
        Some(1..) => Ok(()),
        _ => Err(not_yet("the store cannot lose a member yet; `regrow store status` on a node shows them")),
    }
}
