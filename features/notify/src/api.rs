//! `GET /api/notify`: a list of [`TargetStatus`]. `POST /api/notify/{target}/test` sends a test message from this node.

use crate::Notifier;
use crate::decide::{Notice, SendFailure};
use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_model::{Kind, Name, Time};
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

type Backend = State<Arc<Notifier>>;

pub(crate) fn api(notifications: Arc<Notifier>) -> Api {
    Api::new("/api/notify", PERMISSIONS)
        .route("/api/notify", get(targets))
        .route("/api/notify/{target}/test", post(test))
        .with_state(notifications)
}

async fn targets(backend: Backend) -> Result<Json<Vec<TargetStatus>>, Refusal> {
    Ok(Json(backend.targets().await?))
}

async fn test(
    backend: Backend,
    context: Extension<RequestContext>,
    target: Path<String>,
) -> Result<Json<Notice>, Refusal> {
    Ok(Json(backend.test(name(&target)?, context.caller().name().to_owned()).await?))
}
