//! Incidents as Adaptive Cards. Source: Microsoft Teams connector, "When a Teams webhook request is received".

use super::{Credentials, request};
use crate::decide::{Notice, SendError};
use serde_json::json;

pub(super) async fn send(credentials: &Credentials, notice: &Notice) -> Result<(), SendError> {
    let colour = if notice.resolved.is_some() { "Good" } else { "Attention" };
    let mut body =
        vec![json!({"type": "TextBlock", "text": notice.title, "weight": "Bolder", "color": colour, "wrap": true})];
    // Unlike a `TextBlock`, a `TextRun` is not Markdown.
    for line in
        format!("{}\nincident {}", notice.body(), notice.incident.short()).lines().filter(|line| !line.is_empty())
    {
        body.push(json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]}));
    }
    let message = json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "body": body,
            },
        }],
    });
    request::send(credentials, "POST", credentials.secret.expose().trim(), &[], &message.to_string()).await.map(drop)
}
