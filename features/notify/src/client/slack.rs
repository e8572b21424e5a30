//! Incidents in Slack.

use super::{Attempt, Credentials};
use crate::chat::client::{Message, Post, WebApi};
use crate::decide::{Delivery, MessageId, Operation, SendError};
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
        Operation::Post => (&slack.channel, None),
        Operation::Reply(parent) => (&parent.channel, Some(parent.id.as_str())),
        Operation::Edit(posted) => return api.update(posted, &message).await.map(|()| posted.clone()),
    };
    api.post(&Post { id: delivery.id, since: delivery.at, channel, thread }, &message, attempt).await
}
