//! Sends the deliveries that [`crate::decide`] prepares. Every request has a time limit, and no error
//! contains a secret.

mod email;
mod mattermost;
mod ntfy;
mod pacer;
mod pagerduty;
pub(crate) mod request;
mod slack;
mod teams;
mod webhook;

pub(crate) use pacer::Pacer;

use crate::decide::{Delivery, MessageId, SendError};
use regrow_model::spec::Destination;
use regrow_text::Secret;
use std::path::PathBuf;
use std::time::Duration;

/// How far the clock of a chat server may be behind when a message is looked for.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);

/// After so many failed attempts, a message no longer waits for its lookup.
const LOOKUPS_MAX: u32 = 3;

/// The credentials for a destination.
pub(crate) struct Credentials {
    /// The value of [`Destination::secret`]; empty if there is none.
    pub secret: Secret,
    /// PEM file of the authorities to trust; `None`: those of the system.
    pub ca: Option<PathBuf>,
}

/// Whether a message may have been posted already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// It was not.
    First,
    /// It is looked for first, where the destination allows that.
    Repeated,
    /// It is looked for, and posted also if that fails. Lookups have rate limits and outages of their own.
    Overdue,
}

impl Attempt {
    /// The attempt that follows so many failures in a row.
    pub(crate) fn after(failures: u32) -> Attempt {
        if failures < LOOKUPS_MAX { Attempt::Repeated } else { Attempt::Overdue }
    }
}

/// Sends a delivery, and returns its message.
pub(crate) async fn send(
    destination: Destination<'_>,
    credentials: &Credentials,
    delivery: &Delivery,
    attempt: Attempt,
) -> Result<MessageId, SendError> {
    let notice = &delivery.notice;
    match destination {
        Destination::Slack(channel) => return slack::send(channel, credentials, delivery, attempt).await,
        Destination::Mattermost(channel) => return mattermost::send(channel, credentials, delivery, attempt).await,
        Destination::Email(email) => return email::send(email, credentials, delivery).await,
        Destination::SlackWebhook(_) => slack::send_to_webhook(credentials, notice).await?,
        Destination::Teams(_) => teams::send(credentials, notice).await?,
        Destination::PagerDuty(service) => pagerduty::send(service, credentials, delivery).await?,
        Destination::Ntfy(topic) => ntfy::send(topic, credentials, notice).await?,
        Destination::Webhook(webhook) => webhook::send(webhook, credentials, delivery).await?,
        Destination::Heartbeat(_) => {
            _ = request::send(credentials, "GET", credentials.secret.expose().trim(), &[], "").await?
        }
    }
    Ok(MessageId::default())
}

/// Posts a message unless an earlier attempt has. A bot that may not read its channel posts again: a duplicate is better
/// than silence.
pub(crate) async fn post_once(
    attempt: Attempt,
    find: impl Future<Output = Result<Option<MessageId>, SendError>>,
    post: impl Future<Output = Result<MessageId, SendError>>,
) -> Result<MessageId, SendError> {
    if attempt != Attempt::First {
        match find.await {
            Ok(Some(message)) => return Ok(message),
            Ok(None) | Err(SendError::Refused(_) | SendError::Rejected(_)) => {}
            Err(_) if attempt == Attempt::Overdue => {}
            Err(error @ (SendError::RateLimited(_) | SendError::Unavailable(_))) => return Err(error),
        }
    }
    post.await
}

/// A code block of Markdown, which the text cannot end.
pub(crate) fn code_block(text: &str) -> String {
    format!("```\n{}\n```", text.replace("```", "'''"))
}
