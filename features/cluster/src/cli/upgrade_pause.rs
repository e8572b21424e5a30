//! A leader before 0.3.0 can move an instance away from an agent that restarts. A pause of planned changes prevents that.

use super::affected::EarlierRelease;
use regrow_api::wire::{Applied, Pause};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_control::status::Status;

const REASON: &str = "`regrow node upgrade` restarts an agent";
/// The pause ends by itself if the command is interrupted.
const SECONDS_MAX: u64 = 600;

/// Pauses the cluster if an earlier release can lead it. The pause of an operator stays as it is.
pub(super) async fn begin(cluster: &Client) -> Result<(), Failure> {
    let status: Status = cluster.get("/api/status").await?;
    let is_needed = status.nodes.iter().any(|node| !node.worker && EarlierRelease::of(&node.version).is_some());
    if is_needed && status.paused.is_none_or(|reason| reason == REASON) {
        let pause = Pause { why: REASON.to_owned(), seconds: Some(SECONDS_MAX) };
        cluster.post::<Applied>("/api/pause", &pause).await?;
    }
    Ok(())
}

/// Ends the pause of [`begin`], if there is one.
pub(super) async fn end(cluster: &Client) {
    if let Err(failure) = resume(cluster).await {
        say(format!(
            "Warning: planned changes may stay paused for {SECONDS_MAX} s, or until `regrow resume`: {failure}"
        ));
    }
}

async fn resume(cluster: &Client) -> Result<(), Failure> {
    let status: Status = cluster.get("/api/status").await?;
    if status.paused.as_deref() == Some(REASON) {
        cluster.post::<Applied>("/api/resume", &()).await?;
    }
    Ok(())
}
