//! Incidents as signed JSON. Source: Standard Webhooks 1.0.0.

use super::{Credentials, request};
use crate::decide::{Delivery, Operation, SendError};
use regrow_api::signature::StandardWebhookSignature;
use regrow_model::spec::{Topic, Webhook};
use serde_json::json;

pub(super) async fn send(webhook: &Webhook, credentials: &Credentials, delivery: &Delivery) -> Result<(), SendError> {
    let kind = match delivery.notice.resolved {
        _ if delivery.notice.topic == Topic::Deployed => "deploy.finished",
        Some(_) => "incident.resolved",
        None if matches!(delivery.operation, Operation::Remind(_)) => "incident.reminder",
        None => "incident.opened",
    };
    let body = json!({"type": kind, "timestamp": delivery.at.utc(), "data": delivery.notice}).to_string();
    let (id, timestamp) = (delivery.id.to_string(), jiff::Timestamp::now().as_second().to_string());
    let mut signature = StandardWebhookSignature::new(credentials.secret.expose(), &id, &timestamp)
        .ok_or_else(|| SendError::Refused("the secret is not base64 after `whsec_`".to_owned()))?;
    signature.update(body.as_bytes());
    let headers = [("webhook-id", id), ("webhook-timestamp", timestamp), ("webhook-signature", signature.finish())];
    request::send(credentials, "POST", &webhook.url, &headers, &body).await.map(drop)
}
