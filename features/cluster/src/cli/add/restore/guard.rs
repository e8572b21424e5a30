//! Makes sure that the cluster is lost. The restored cluster takes the target over, so the old one would make no more backups.

use super::super::destination::contexts_for;
use crate::wire::LostCluster;
use regrow_backup_planner::recovery::BackupLocation;
use regrow_client::connection::Client;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo, Context};
use regrow_client::credentials::Access;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::Name;
use std::time::Duration;

const PROBE_TIME_MAX: Duration = Duration::from_secs(8);

/// A copy of the target is safe, under a new context.
pub(super) async fn check_lost(
    lost: &LostCluster,
    location: &BackupLocation,
    context: &Context,
) -> Result<(), Failure> {
    let has_nodes = !context.routes.logins.is_empty() || !context.routes.agents.is_empty();
    let mut running = lost.running.clone();
    if running.is_empty() && has_nodes {
        // A firewall can hide the old nodes from the new machine.
        running.extend(responding_node(context).await);
    }
    let newest = lost.search.newest.as_ref().unwrap_or(&lost.search.chosen);
    let hint = if running.is_empty() {
        return Ok(());
    } else if location.is_target_of(&newest.manifest.cluster) {
        let nodes = &newest.manifest.cluster.nodes;
        if running.iter().all(|name| nodes.get(name).is_some_and(|node| node.is_worker)) {
            "turn these workers off for the restore; afterwards, `regrow node add` takes each back with its data"
        } else {
            "`regrow store recover` repairs a cluster from one control node. Otherwise turn its nodes off; for a drill, copy the target"
        }
    } else if has_nodes {
        "for a second cluster from a copy of the backups, add `--cluster NAME`, with a new name"
    } else {
        return Ok(());
    };
    let nodes = Vec::from_iter(running.iter().map(Name::as_str)).join(", ");
    let why = format!("the cluster of this backup still runs on {nodes}, so nothing was restored");
    Err(Failure::new(Code::Refused, why).with_hint(hint))
}

async fn responding_node(context: &Context) -> Option<Name> {
    say(format!("Checking that the nodes of {} are gone", context.name));
    let client = Client::of_context(context.clone(), &Access::default()).ok()?;
    let info: ClusterInfo = tokio::time::timeout(PROBE_TIME_MAX, client.get(CLUSTER_INFO)).await.ok()?.ok()?;
    // A new machine at an old address can run the agent of its package, which has no keys.
    (!info.authority.is_empty()).then_some(info.node)
}

/// Whether the restored cluster will exist beside the real one. `given_name`: the value of `--cluster`.
pub(super) fn is_drill(
    lost: &LostCluster,
    location: &BackupLocation,
    context: &Context,
    given_name: Option<&Name>,
) -> bool {
    let manifest = &lost.search.chosen.manifest;
    let contexts = contexts_for(&manifest.authority);
    let has_other_context = contexts.iter().any(|name| *name != context.name);
    let has_other_name = given_name.zip(manifest.cluster.name.as_ref()).is_some_and(|(given, real)| given != real);
    let is_copy = !location.is_target_of(&manifest.cluster);
    is_copy && (has_other_name || has_other_context || !lost.running.is_empty())
}
