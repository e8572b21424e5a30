//! `GET /api/notify`: a list of [`TargetStatus`]. `POST /api/notify/{target}/test` sends a test message from this node.

use crate::Answer;
use crate::access::RequestContext;
use crate::mount::{Api, Permission, name};
use crate::wire::Refusal;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Extension, Json};
use regrow_control::access::Asked;
use regrow_control::features::notify::{Notice, SendFailure};
use regrow_model::{Kind, Name, Time};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[("/api/notify/*", |request| Asked::Objects(request.access(), Kind::Cluster))];

/// The notification targets of the spec.
pub trait Notifications: Send + Sync + 'static {
    /// All targets, by name.
    fn targets(&self) -> Answer<'_, Vec<TargetStatus>>;

    /// Sends a test message. `by`: the caller's name. Errors: `NotFound`; `Refused`, the message was not delivered.
    fn test(&self, target: Name, by: String) -> Answer<'_, Notice>;
}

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

type Backend = State<Arc<dyn Notifications>>;

pub fn api(notifications: Arc<dyn Notifications>) -> Api {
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
