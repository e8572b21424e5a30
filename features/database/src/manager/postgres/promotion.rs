//! Asks Patroni to promote a replica although that may lack acknowledged commits.

use super::client::Leader;
use super::patroni;
use crate::decide::loss::{LossCause, LossReport};
use crate::decide::promotion::{ReplicaProgress, furthest};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use regrow_node::clock::now;
use serde_json::json;
use std::collections::BTreeMap;

pub(in crate::manager) async fn run(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let replicas = running_replicas(manager, settings).await;
    // Patroni would depose a primary, so this check comes as late as it can.
    match Leader::find(manager, settings).await {
        Ok(leader) => return Err(ManagerError::HasPrimary(leader.instance)),
        Err(ManagerError::NoPrimary) => {}
        Err(error) => return Err(error),
    }
    let candidate = furthest(&replicas).ok_or(ManagerError::NoReplica)?;
    // Before the request, because this command may not live to see its response.
    let loss = LossReport { at: now(), cause: LossCause::ForcedPromotion };
    manager.store.put(manager.store.keys.loss_report(), &loss).await?;
    let url = patroni::url(settings, &settings.members[candidate], "/failover");
    let response = patroni::post(manager, &url, &json!({"candidate": candidate})).await?;
    if !response.is_success() {
        return Err(ManagerError::Switchover(response.summary()));
    }
    say(format!("{candidate} is the primary. Commits wait until it has a replica."));
    Ok(())
}

async fn running_replicas(manager: &Manager, settings: &Settings) -> BTreeMap<InstanceId, ReplicaProgress> {
    let requests = settings.members.iter().map(|(id, address)| async move {
        let response = patroni::get(manager, &patroni::url(settings, address, "/patroni")).await.ok()?;
        Some((id.clone(), serde_json::from_slice(&response.body).ok()?))
    });
    futures_util::future::join_all(requests).await.into_iter().flatten().collect()
}
