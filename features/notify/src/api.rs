//! Notifications over HTTP.

use crate::Notifier;
use crate::decide::{Notice, SendFailure, Silence};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name};
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_model::duration::Span;
use regrow_model::{Kind, Name, Ref, Time};
use regrow_node::clock::now;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[("/api/notify/*", |request| Asked::Objects(request.access(), Kind::Cluster))];

/// The state of a target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TargetStatus {
    /// Its name.
    pub name: Name,
    /// `slack`, `email` and so on.
    pub kind: String,
    /// When it last took a message.
    pub last_sent: Option<Time>,
    /// Why the last delivery failed; `None` after a success.
    pub failure: Option<SendFailure>,
    /// Its open incidents, the oldest first.
    pub incidents: Vec<Notice>,
}

/// Asks for a [`Silence`].
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SilenceRequest {
    /// The cluster stands for all objects.
    pub object: Ref,
    /// From now; at most 31 days.
    #[serde(rename = "for")]
    pub length: Span,
    /// For the others in the team.
    #[serde(default)]
    pub reason: String,
}

/// Ends a [`Silence`] early.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnsilenceRequest {
    /// The object of the silence.
    pub object: Ref,
}

type Backend = State<Arc<Notifier>>;

pub(crate) fn api(notifications: Arc<Notifier>) -> Api {
    Api::new("/api/notify", PERMISSIONS)
        .get("/api/notify", "The targets of notifications, with their open incidents.", targets)
        .post("/api/notify/{target}/test", "Sends a test message to a target.", test)
        .get("/api/notify/silences", "The silences that have not ended.", silences)
        .post("/api/notify/silences", "Silences the incidents of an object for some time.", silence)
        .post("/api/notify/unsilence", "Ends a silence.", unsilence)
        .with_state(notifications)
}

async fn targets(backend: Backend) -> Result<Json<Vec<TargetStatus>>, Refusal> {
    Ok(Json(backend.targets().await?))
}

async fn silences(backend: Backend) -> Result<Json<Vec<Silence>>, Refusal> {
    Ok(Json(backend.read_silences().await?.1.active(now()).cloned().collect()))
}

async fn silence(
    backend: Backend,
    context: Extension<RequestContext>,
    body: JsonBody<SilenceRequest>,
) -> Result<Json<Silence>, Refusal> {
    Ok(Json(backend.silence(body.read()?, context.caller().name().to_owned()).await?))
}

async fn unsilence(backend: Backend, body: JsonBody<UnsilenceRequest>) -> Result<Json<Silence>, Refusal> {
    let UnsilenceRequest { object } = body.read()?;
    Ok(Json(backend.unsilence(object).await?))
}

async fn test(
    backend: Backend,
    context: Extension<RequestContext>,
    target: Path<String>,
) -> Result<Json<Notice>, Refusal> {
    Ok(Json(backend.test(name(&target)?, context.caller().name().to_owned()).await?))
}
