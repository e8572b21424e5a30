//! Makes sure that the store and the authority's key are on several nodes.

use crate::cli::waiting::{not_yet, retry};
use crate::client::remote::RemoteMachine;
use crate::wire::HOLDERS;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo};
use regrow_client::exit::{Failure, say};
use regrow_control::status::Status;
use regrow_model::Name;
use regrow_text::counted;
use serde_json::Value;
use std::time::Duration;

/// The fewest members with which a store survives a loss.
pub(super) const MEMBERS: usize = 3;
/// Longer than the lease of a move that was killed.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Works through one node. Returns the closing words for the user.
pub(super) async fn ensure(node: &RemoteMachine) -> Result<String, Failure> {
    let client = node.client();
    let nodes = client.get::<Status>("/api/status").await?.nodes;
    let count = counted(nodes.len(), "node");
    let safety = if nodes.len() < MEMBERS {
        format!("The cluster has {count}. With three, it survives the loss of any one.")
    } else {
        if nodes.iter().any(|node| node.hosts_store) {
            say("Replicating the store");
        }
        retry(WAIT_MAX, async || replicate(node).await).await?;
        format!("The cluster has {count}, and survives the loss of any one.")
    };
    if !client.get::<ClusterInfo>(CLUSTER_INFO).await?.shares_keys {
        return Ok(format!(
            "{safety}\nIts nodes do not share their keys: copy the master key to new nodes yourself, and keep a copy of it and of \
             keys/ca.key in a safe place."
        ));
    }
    let spread = async || match client.get::<Vec<Name>>(HOLDERS).await? {
        holders if holders.len() >= nodes.len().min(MEMBERS) => Ok(holders),
        holders => Err(not_yet(format!(
            "the authority's key is on {} only: is port 8500 open between the nodes?",
            counted(holders.len(), "node")
        ))),
    };
    let holders = retry(WAIT_MAX, spread).await?;
    Ok(format!(
        "{safety}\nKeep a copy of these files of {} in a safe place. If all nodes are lost, a backup needs them:\n  \
         /etc/regrow/master.key     opens the secrets\n  \
         /var/lib/regrow/keys/ca.*  the certificate authority",
        holders.first().map_or("a node", Name::as_str)
    ))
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
