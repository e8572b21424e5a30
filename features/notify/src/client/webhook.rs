//! Incidents as signed JSON. Source: Standard Webhooks 1.0.0.

use super::{Credentials, request};
use crate::decide::{Delivery, Operation, SendError};
use base64::prelude::{BASE64_STANDARD, Engine};
use regrow_model::spec::{Topic, Webhook};
use ring::hmac;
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
    let signature = sign(credentials.secret.expose(), &format!("{id}.{timestamp}.{body}"))?;
    let headers = [("webhook-id", id), ("webhook-timestamp", timestamp), ("webhook-signature", signature)];
    request::send(credentials, "POST", &webhook.url, &headers, &body).await.map(drop)
}

fn sign(secret: &str, content: &str) -> Result<String, SendError> {
    let key = secret.strip_prefix("whsec_").map_or_else(|| Ok(secret.into()), |key| BASE64_STANDARD.decode(key));
    let key = key.map_err(|_| SendError::Refused("the secret is not base64 after `whsec_`".to_owned()))?;
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), content.as_bytes());
    Ok(format!("v1,{}", BASE64_STANDARD.encode(tag)))
}
