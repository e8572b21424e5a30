//! Turns on the private network of a new cluster.

use crate::cli::waiting::{not_yet, retry};
use crate::client::remote::RemoteMachine;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_control::status::Status;
use regrow_scheduler::network::TunnelHealth;
use std::time::Duration;

/// A node reports a silent peer after 20 s.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Returns when all nodes have reached each other.
pub(super) async fn turn_on(control_node: &RemoteMachine) -> Result<(), Failure> {
    let client = control_node.client();
    say("Turning on the private network");
    let accepted: Result<(), _> = client.post("/api/network/default", &()).await;
    accepted.map_err(|failure| {
        let warning = "until then, strangers reach the ports of apps; to accept that, add --no-private-network";
        failure.with_hint(warning)
    })?;
    if until_connected(&client).await? == 0 {
        say("The cluster's spec keeps it off. To change that, add `network: {private: true}`.");
    }
    Ok(())
}

/// Returns the number of nodes in the private network: 0 if it is off.
pub(super) async fn until_connected(client: &Client) -> Result<usize, Failure> {
    let all_connected = async || {
        let tunnels = client.get::<Status>("/api/status").await?.network;
        let count = tunnels.len();
        let worst = tunnels.into_iter().max_by_key(|tunnel| tunnel.state);
        let Some(tunnel) = worst.filter(|tunnel| tunnel.state != TunnelHealth::Connected) else { return Ok(count) };
        let why = tunnel.problem.as_deref().unwrap_or(tunnel.state.as_str());
        Err(not_yet(format!("{} is not in the private network: {why}", tunnel.node)))
    };
    retry(WAIT_MAX, all_connected).await
}
