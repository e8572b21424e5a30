//! `POST /api/chat/slack`: the request URL for Slack's events, slash commands and buttons. Every node serves it.
//!
//! **Guarantees.** The body is parsed only after its signature was verified. A request is stored before it is answered, and
//! carried out later, so the response comes within Slack's 3 s.

mod signature;

use super::ChatApi;
use super::decide::slack;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::Method;
use axum::routing::post;
use regrow_api::access::now;
use regrow_api::mount::{Api, CrossOrigin, Permission, is_json, read};
use regrow_api::openapi::Route;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::Asked;
use serde_json::Value;
use std::sync::Arc;

/// Largest body. It is in memory before its signature is verified.
const BODY_BYTES_MAX: usize = 512 << 10;

const PERMISSIONS: &[Permission] = &[("/api/chat/slack", |_| Asked::Signed)];

pub(crate) fn api(inbox: Arc<ChatApi>) -> Api {
    let summary = "Takes the events, commands and interactions of Slack, which signs them.";
    let route = Route::untyped("/api/chat/slack", summary, &[Method::POST], post(receive));
    Api::new("/api/chat", PERMISSIONS)
        .cross_origin(CrossOrigin::Signed)
        .with(route.without_credentials().limit(BODY_BYTES_MAX))
        .with_state(inbox)
}

async fn receive(inbox: State<Arc<ChatApi>>, headers: HeaderMap, body: Bytes) -> Result<String, Refusal> {
    let secret = inbox.signing_secret().await?;
    if !secret.is_some_and(|secret| signature::is_valid(&secret, &headers, &body, now())) {
        let error = "the request is not signed with `chat.slack.signing_secret`, or is more than 5 minutes old";
        return Err(Refusal { kind: RefusalKind::Denied, error: error.to_owned() });
    }
    let payload = payload(&headers, body)?;
    if payload["type"] == "url_verification" {
        return Ok(payload["challenge"].as_str().unwrap_or_default().to_owned());
    }
    if let Some(request) = slack::request(&payload, now()) {
        inbox.accept(request).await?;
    }
    Ok(String::new())
}

/// An event is JSON, a slash command is a form, and a click is JSON in a form.
fn payload(headers: &HeaderMap, body: Bytes) -> Result<Value, Refusal> {
    if is_json(headers) {
        return read(body);
    }
    let form: Value = form_urlencoded::parse(&body).collect();
    match form["payload"].as_str() {
        Some(json) => read(json.to_owned().into()),
        None => Ok(form),
    }
}
