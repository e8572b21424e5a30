//! Asks Patroni to make a replica the primary.

use super::client::Leader;
use super::patroni;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// Patroni refuses a replica until that counts for the quorum, which takes some seconds after its start.
const PREFERENCE_TIME: Duration = Duration::from_secs(15);
const TIME_MAX: Duration = Duration::from_secs(40);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(in crate::manager) async fn run(
    manager: &Manager,
    settings: &Settings,
    from: &InstanceId,
    preferred: Option<&InstanceId>,
) -> Result<(), ManagerError> {
    let start = Instant::now();
    let mut refusal = ManagerError::NoPrimary.to_string();
    while start.elapsed() < TIME_MAX {
        match Leader::find(manager, settings).await {
            Ok(leader) if leader.instance != *from => {
                say(format!("{} is the primary.", leader.instance));
                return Ok(());
            }
            Ok(leader) => {
                let candidate = preferred.filter(|_| start.elapsed() < PREFERENCE_TIME);
                let url = patroni::url(settings, &leader.server.host, "/switchover");
                let response = patroni::post(manager, &url, &json!({"leader": from, "candidate": candidate})).await;
                refusal = response.map_or_else(|error| error.to_string(), |response| response.summary());
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(ManagerError::Switchover(refusal))
}
