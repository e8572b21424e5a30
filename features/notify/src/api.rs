//! Notifications over HTTP.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/notify` | a list of [`TargetStatus`] |
//! | `POST /api/notify/{target}/test` | the [`Notice`] that this node has sent |
//! | `GET /api/notify/silences` | a list of [`Silence`] |
//! | `POST /api/notify/silences` of a [`SilenceRequest`] | the [`Silence`] |
//! | `POST /api/notify/unsilence` of an [`UnsilenceRequest`] | the [`Silence`] that has ended |

use crate::Notifier;
use crate::decide::{Notice, SendFailure, Silence};
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, read};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_model::duration::Span;
use regrow_model::{Kind, Name, Ref, Time};
use regrow_node::clock::now;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[("/api/notify/*", |request| Asked::Objects(request.access(), Kind::Cluster))];

/// The state of a target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
#[derive(Debug, Serialize, Deserialize)]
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
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnsilenceRequest {
    /// The object of the silence.
    pub object: Ref,
}

type Backend = State<Arc<Notifier>>;

pub(crate) fn api(notifications: Arc<Notifier>) -> Api {
    Api::new("/api/notify", PERMISSIONS)
        .route("/api/notify", get(targets))
        .route("/api/notify/{target}/test", post(test))
        .route("/api/notify/silences", get(silences).post(silence))
        .route("/api/notify/unsilence", post(unsilence))
        .with_state(notifications)
}

async fn targets(backend: Backend) -> Result<Json<Vec<TargetStatus>>, Refusal> {
    Ok(Json(backend.targets().await?))
}

async fn silences(backend: Backend) -> Result<Json<Vec<Silence>>, Refusal> {
    Ok(Json(backend.read_silences().await?.1.active(now()).cloned().collect()))
}

async fn silence(backend: Backend, context: Extension<RequestContext>, body: Bytes) -> Result<Json<Silence>, Refusal> {
    Ok(Json(backend.silence(read(body)?, context.caller().name().to_owned()).await?))
}

async fn unsilence(backend: Backend, body: Bytes) -> Result<Json<Silence>, Refusal> {
    let UnsilenceRequest { object } = read(body)?;
    Ok(Json(backend.unsilence(object).await?))
}

async fn test(
    backend: Backend,
    context: Extension<RequestContext>,
    target: Path<String>,
) -> Result<Json<Notice>, Refusal> {
    Ok(Json(backend.test(name(&target)?, context.caller().name().to_owned()).await?))
}
