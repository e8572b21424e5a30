//! Posts replies.

use super::client::{Message, Post, WebApi};
use super::decide::{Input, Request};
use super::{Bot, progress};
use crate::client::Attempt;
use crate::decide::{MessageId, SendError};
use regrow_model::RunId;
use serde::{Deserialize, Serialize};

/// Attempts for one message: about 5 min with the backoff.
const ATTEMPTS_MAX: u32 = 10;

/// The answer to a request.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) message: Message,
    /// The run whose progress replaces the message.
    pub(super) run: Option<RunId>,
    /// The message that replaces the plan whose button was clicked.
    pub(super) closed_plan: Option<Message>,
}

impl Reply {
    pub(super) fn text(text: impl Into<String>) -> Reply {
        Reply { message: Message::new(text, ""), ..Reply::default() }
    }
}

impl Bot {
    /// Returns when the reply is complete, or was given up.
    pub(super) async fn reply(&self, request: &Request, reply: Reply, attempt: Attempt) {
        let Request { id, at, user, channel, thread, input } = request;
        if let (Input::Click { message, .. }, Some(closed)) = (input, &reply.closed_plan) {
            self.update(&MessageId { channel: channel.clone(), id: message.clone() }, closed).await;
        }
        let post = Post { id: *id, since: *at, channel, thread: thread.as_deref() };
        let mut posted = self.post(&post, &reply.message, attempt).await;
        if thread.is_none() && matches!(posted, Err(SendError::Refused(_))) {
            // A slash command also works in channels that the app is not in.
            posted = self.post(&Post { channel: user, ..post }, &reply.message, attempt).await;
        }
        match (posted, reply.run) {
            (Ok(message), Some(run)) => progress::follow(self, run, &message).await,
            (Ok(_), None) => {}
            (Err(error), _) => tracing::warn!("cannot reply to a command in {channel}: {error}"),
        }
    }

    pub(super) async fn update(&self, posted: &MessageId, message: &Message) {
        let slack = &self.settings.slack;
        let update = |_| async {
            let credentials = &self.credentials("token", &slack.token).await?;
            WebApi { url: &slack.url, credentials }.update(posted, message).await
        };
        if let Err(error) = self.retry(&posted.channel, Attempt::First, update).await {
            tracing::warn!("cannot update a reply in {}: {error}", posted.channel);
        }
    }

    async fn post(&self, post: &Post<'_>, message: &Message, attempt: Attempt) -> Result<MessageId, SendError> {
        let slack = &self.settings.slack;
        let send = |attempt| async move {
            let credentials = &self.credentials("token", &slack.token).await?;
            WebApi { url: &slack.url, credentials }.post(post, message, attempt).await
        };
        self.retry(post.channel, attempt, send).await
    }

    async fn retry<T, F: Future<Output = Result<T, SendError>>>(
        &self,
        channel: &str,
        mut attempt: Attempt,
        send: impl Fn(Attempt) -> F,
    ) -> Result<T, SendError> {
        let address = format!("{} {channel}", self.settings.slack.url);
        for failures in 1..ATTEMPTS_MAX {
            let wait = match self.api.pacer.run(&address, send(attempt)).await {
                Err(error @ (SendError::RateLimited(_) | SendError::Unavailable(_))) => error.backoff(failures),
                result => return result,
            };
            tokio::time::sleep(wait).await;
            attempt = Attempt::after(failures);
        }
        self.api.pacer.run(&address, send(attempt)).await
    }
}
