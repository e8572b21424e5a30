//! Incidents in Slack.

use super::{Attempt, Credentials, request};
use crate::chat::client::{Message, Post, WebApi};
use crate::decide::{Delivery, MessageId, Notice, Operation, SendError};
use regrow_model::spec::SlackChannel;

pub(super) async fn send(
    slack: &SlackChannel,
    credentials: &Credentials,
    delivery: &Delivery,
    attempt: Attempt,
) -> Result<MessageId, SendError> {
    let api = WebApi { url: &slack.url, credentials };
    let (heading, body) = delivery.chat_text();
    let message = Message { heading, body, approval: None };
    let (channel, thread) = match &delivery.operation {
        // A reply would reach only those who follow the thread.
        Operation::Post | Operation::Remind(_) => (&slack.channel, None),
        Operation::Reply(parent) => (&parent.channel, Some(parent.id.as_str())),
        Operation::Edit(posted) => return api.update(posted, &message).await.map(|()| posted.clone()),
    };
    api.post(&Post { id: delivery.id, since: delivery.at, channel, thread }, &message, attempt).await
}

/// An incoming webhook can neither edit nor reply, so each message names its incident.
pub(super) async fn send_to_webhook(credentials: &Credentials, notice: &Notice) -> Result<(), SendError> {
    let message = Message::new(notice.heading(), notice.body()).content().to_string();
    request::send(credentials, "POST", credentials.secret.expose().trim(), &[], &message).await.map(drop)
}
