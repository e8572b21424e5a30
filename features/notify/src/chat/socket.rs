//! Keeps a connection of Socket Mode open.

use super::Bot;

use super::client::{Socket, WebApi};
use super::decide::slack;
use crate::decide::SendError;
use regrow_model::spec::Secret;
use regrow_node::clock::now;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Shortest time between two connections.
const CONNECT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(bot: &Bot) {
    let Some(token) = &bot.settings.slack.app_token else { return };
    loop {
        let socket = connect(bot, token).await;
        let next = Instant::now() + CONNECT_INTERVAL;
        if let Err(error) = receive(bot, socket).await {
            tracing::warn!("lost the connection to Slack: {error}");
        }
        sleep_until(next).await;
    }
}

async fn connect(bot: &Bot, token: &Secret) -> Socket {
    let mut failures = 0;
    loop {
        let attempt = async {
            let credentials = &bot.credentials("app_token", token).await?;
            Socket::connect(&WebApi { url: &bot.settings.slack.url, credentials }).await
        };
        let error = match attempt.await {
            Ok(socket) => {
                tracing::info!("connected to Slack");
                return socket;
            }
            Err(error) => error,
        };
        failures += 1;
        tracing::warn!("cannot connect to Slack: {error}");
        sleep(error.backoff(failures)).await;
    }
}

/// Returns when Slack asks for a new connection.
async fn receive(bot: &Bot, mut socket: Socket) -> Result<(), SendError> {
    while let Some(envelope) = socket.next().await? {
        if let Some(request) = slack::request(&envelope.payload, now())
            && let Err(error) = bot.api.accept(request).await
        {
            // Without an acknowledgement Slack sends it again, or shows the user an error.
            tracing::warn!("cannot store a command from Slack: {error}");
            continue;
        }
        socket.acknowledge(&envelope).await?;
    }
    Ok(())
}
