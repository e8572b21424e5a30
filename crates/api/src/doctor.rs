//! `GET /api/doctor/nodes/{node}/findings` and `…/tasks`: a list of [`Finding`]. Any agent forwards it to the agent of that node.

use crate::Answer;
use crate::docker::Addressee;
use crate::mount::{Api, Permission};
use crate::wire::Refusal;
use axum::Json;
use axum::extract::State;
use axum::routing::get;
use regrow_control::access::{Access, Asked};
use regrow_control::doctor::Finding;
use regrow_model::Kind;
use std::sync::Arc;

/// Reading is enough: nothing changes, and the caller cannot choose the addresses that are probed.
const PERMISSIONS: &[Permission] = &[("/api/doctor/*", |_| Asked::Objects(Access::Read, Kind::Cluster))];

/// Checks nodes.
pub trait Doctor: Send + Sync + 'static {
    /// What is found on a node and on its links. If its agent cannot be reached, what this node can see of it.
    ///
    /// Errors: `NotFound` or `Refused`, its agent is older than this API.
    fn findings(&self, at: Addressee) -> Answer<'_, Vec<Finding>>;
    /// A finding for each background task of a node.
    fn tasks(&self, at: Addressee) -> Answer<'_, Vec<Finding>>;
}

pub fn api(doctor: Arc<dyn Doctor>) -> Api {
    Api::new("/api/doctor", PERMISSIONS)
        .route("/api/doctor/nodes/{node}/findings", get(findings))
        .route("/api/doctor/nodes/{node}/tasks", get(tasks))
        .with_state(doctor)
}

async fn findings(doctor: State<Arc<dyn Doctor>>, at: Addressee) -> Result<Json<Vec<Finding>>, Refusal> {
    Ok(Json(doctor.findings(at).await?))
}

async fn tasks(doctor: State<Arc<dyn Doctor>>, at: Addressee) -> Result<Json<Vec<Finding>>, Refusal> {
    Ok(Json(doctor.tasks(at).await?))
}
