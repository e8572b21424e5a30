//! Deliveries to a target, and their errors.

use regrow_backoff::Backoff;
use regrow_model::spec::Topic;
use regrow_model::{Digest, Kind, Name, Ref, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Longest wait after a failure, unless the server asks for more.
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// One request to a target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Delivery {
    /// The same in every attempt.
    pub id: Digest,
    /// When it was first attempted.
    pub at: Time,
    /// The operation to perform.
    pub operation: Operation,
    /// The content of the message.
    pub notice: Notice,
}

/// The operation of a delivery.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// Posts the message of an incident.
    Post,
    /// Replaces its text.
    Edit(MessageId),
    /// Adds to its thread.
    Reply(MessageId),
    /// Says that the incident is still open, to all who got its message.
    Remind(MessageId),
}

/// Identifies a message at its destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageId {
    /// The id of its channel; empty where `id` is enough.
    pub channel: String,
    /// Slack's `ts`, Mattermost's post id, or an e-mail's `Message-ID`.
    pub id: String,
}

/// An incident as people and webhooks see it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Notice {
    /// The same in all notices of an incident.
    pub incident: Digest,
    /// The cluster's name.
    pub cluster: Name,
    /// The kind of problem.
    pub topic: Topic,
    /// The object that has the problem.
    pub object: Ref,
    /// One line of names and fixed words, so it needs no escaping.
    pub title: String,
    /// The last failure.
    pub summary: String,
    /// When it began.
    pub opened: Time,
    /// When it ended.
    pub resolved: Option<Time>,
    /// How many events belong to it.
    pub events: u64,
    /// Events that were not sent before, one a line.
    pub details: Vec<String>,
}

/// Why a request to a chat or mail server failed. The text contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The server asks for a pause. Nothing was posted.
    #[error("rate limited for {} s", .0.as_secs())]
    RateLimited(Duration),
    /// The credentials or settings are wrong. Nothing was posted; retryable, because somebody may correct them.
    #[error("{0}")]
    Refused(String),
    /// The server will never take this request, such as an edit of a deleted message.
    #[error("{0}")]
    Rejected(String),
    /// There was no usable answer. The message may have been posted; retryable.
    #[error("{0}")]
    Unavailable(String),
}

impl Delivery {
    /// The message of `regrow notify test`.
    pub fn test(cluster: &Name, by: &str, now: Time) -> Delivery {
        Delivery::without_incident(cluster, "Test notification", format!("sent by {by} with `regrow notify test`"), now)
    }

    pub(super) fn without_incident(cluster: &Name, title: &str, summary: String, now: Time) -> Delivery {
        let id = Digest::of_json(&(cluster, &summary, now));
        let notice = Notice {
            incident: id,
            cluster: cluster.clone(),
            topic: Topic::Healed,
            object: Ref::new(Kind::Cluster, cluster),
            title: format!("[{cluster}] {title}"),
            summary,
            opened: now,
            resolved: Some(now),
            events: 0,
            details: Vec::new(),
        };
        Delivery { id, at: now, operation: Operation::Post, notice }
    }

    /// The heading and the preformatted text of a chat message.
    pub fn chat_text(&self) -> (String, String) {
        let notice = &self.notice;
        match (&self.operation, notice.resolved) {
            (Operation::Post | Operation::Edit(_) | Operation::Remind(_), _) => (notice.heading(), notice.body()),
            (Operation::Reply(_), None) => ("Details".to_owned(), notice.details.join("\n")),
            (Operation::Reply(_), Some(_)) => ("Resolved".to_owned(), notice.details.join("\n")),
        }
    }
}

impl Notice {
    /// The title, with a sign for its state.
    pub fn heading(&self) -> String {
        format!("{} {}", if self.resolved.is_some() { '✅' } else { '🔴' }, self.title)
    }

    /// The text below the title.
    pub fn body(&self) -> String {
        let Notice { summary, events, opened, object, details, .. } = self;
        let (plural, since, details) = (if *events == 1 { "" } else { "s" }, opened.utc(), details.join("\n"));
        let text =
            format!("{summary}\n{events} event{plural} since {since}; see: regrow explain {object}\n\n{details}");
        text.trim_end().to_owned()
    }
}

impl SendError {
    /// For a server that answers 400 to a wrong setting. The message then waits until that is corrected.
    pub(crate) fn blame_setting(self, key: &str) -> SendError {
        match self {
            SendError::Rejected(why) => SendError::Refused(format!("{why}; check `{key}`")),
            SendError::RateLimited(_) | SendError::Refused(_) | SendError::Unavailable(_) => self,
        }
    }

    /// How long to wait after so many failures in a row: what the server asks for, or 1 s, doubled up to 1 min.
    pub fn backoff(&self, failures: u32) -> Duration {
        match self {
            SendError::RateLimited(wait) => *wait,
            SendError::Refused(_) | SendError::Rejected(_) | SendError::Unavailable(_) => {
                Backoff::new(Duration::from_secs(1), BACKOFF_MAX).after(failures)
            }
        }
    }
}
