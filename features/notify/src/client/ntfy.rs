//! Incidents as push notifications. Source: ntfy's documentation, "Publish as JSON" and "Limitations".

use super::{Credentials, request};
use crate::decide::{Notice, SendError};
use regrow_model::spec::{NtfyTopic, TextOrSecret};
use serde_json::json;

/// From 4 KiB on a message becomes an attachment, and its JSON may have 8 KiB with all escapes.
const MESSAGE_BYTES_MAX: usize = 3_500;
const PRIORITY_HIGH: u8 = 4;
const PRIORITY_LOW: u8 = 2;

pub(super) async fn send(ntfy: &NtfyTopic, credentials: &Credentials, notice: &Notice) -> Result<(), SendError> {
    let secret = credentials.secret.expose().trim();
    let topic = match &ntfy.topic {
        TextOrSecret::Text(topic) => topic,
        TextOrSecret::Secret(_) => secret,
    };
    let message = json!({
        "topic": topic,
        "title": notice.heading(),
        "message": regrow_text::truncated(&notice.body(), MESSAGE_BYTES_MAX),
        "priority": if notice.resolved.is_some() { PRIORITY_LOW } else { PRIORITY_HIGH },
    });
    let authorization = ntfy.token.as_ref().map(|_| ("authorization", format!("Bearer {secret}")));
    let sent = request::send(credentials, "POST", &ntfy.url, authorization.as_slice(), &message.to_string()).await;
    sent.map(drop).map_err(|error| error.blame_setting("topic"))
}
