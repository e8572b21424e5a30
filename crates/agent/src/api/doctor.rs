//! `GET /api/doctor/nodes/{node}/findings` and `…/tasks`: a list of [`Finding`]. Any agent forwards it to the agent of that node.

use super::docker::Addressee;
use crate::doctor::DoctorApi;
use axum::Json;
use axum::extract::State;
use regrow_api::mount::{Api, Permission};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_control::doctor::Finding;
use regrow_model::Kind;
use std::sync::Arc;

/// Reading is enough: nothing changes, and the caller cannot choose the addresses that are probed.
const PERMISSIONS: &[Permission] = &[("/api/doctor/*", |_| Asked::Objects(Access::Read, Kind::Cluster))];

pub(crate) fn api(doctor: Arc<DoctorApi>) -> Api {
    Api::new("/api/doctor", PERMISSIONS)
        .get("/api/doctor/nodes/{node}/findings", "The results of `regrow doctor` on a node.", findings)
        .get("/api/doctor/nodes/{node}/tasks", "The state of a node's background tasks.", tasks)
        .with_state(doctor)
}

async fn findings(doctor: State<Arc<DoctorApi>>, at: Addressee) -> Result<Json<Vec<Finding>>, Refusal> {
    Ok(Json(doctor.findings(at).await?))
}

async fn tasks(doctor: State<Arc<DoctorApi>>, at: Addressee) -> Result<Json<Vec<Finding>>, Refusal> {
    Ok(Json(doctor.tasks(at).await?))
}
