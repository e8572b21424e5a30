//! The routes below `/api/deploys`.

use super::{Diff, Pause, Rollback};
use crate::GitSource;
use crate::context::Context;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{MethodRouter, get, post};
use axum::{Extension, Json};
use regrow_agent::Agent;

use regrow_agent::api::cluster::{by, command};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, read};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_control::features::app::{DeployDetails, Request};
use regrow_control::features::canary;
use regrow_control::reconcile::Command;
use regrow_model::Kind;
use std::sync::Arc;

/// A diff needs as much as a change, because it reads any branch with the deploy's credentials.
const PERMISSIONS: &[Permission] = &[("/api/deploys/*", |request| Asked::Objects(request.access(), Kind::Deploy))];

type Answered<T> = Result<Json<T>, Refusal>;

#[derive(Clone)]
pub(crate) struct Backend {
    pub(crate) deploys: Arc<Context>,
    pub(crate) git: Arc<dyn GitSource>,
    pub(crate) agent: Agent,
}

pub(crate) fn api(backend: Backend) -> Api {
    Api::new("/api/deploys", PERMISSIONS)
        .route("/api/deploys", get(list))
        .route("/api/deploys/{name}", get(one))
        .route("/api/deploys/{name}/diff", post(diff))
        .route("/api/deploys/{name}/back/plan", post(plan_back))
        .route("/api/deploys/{name}/back", change(|body| read(body).map(rollback)))
        .route("/api/deploys/{name}/pause", change(|body| read(body).map(|Pause { why }| Request::Pause(why))))
        .route("/api/deploys/{name}/resume", change(|_| Ok(Request::Resume)))
        .route("/api/deploys/{name}/retry", change(|_| Ok(Request::Retry)))
        .route("/api/deploys/{name}/promote", change(|_| Ok(Request::Canaries(canary::Request::Promote))))
        .route("/api/deploys/{name}/abort", change(|_| Ok(Request::Canaries(canary::Request::Abort))))
        .route("/api/deploys/{name}/sync", change(|_| Ok(Request::Sync)))
        .with_state(backend)
}

async fn list(backend: State<Backend>) -> Answered<Vec<DeployDetails>> {
    Ok(Json(backend.deploys.list().await?))
}

async fn one(backend: State<Backend>, Path(deploy): Path<String>) -> Answered<DeployDetails> {
    Ok(Json(backend.deploys.details(name(&deploy)?).await?))
}

async fn diff(backend: State<Backend>, Path(deploy): Path<String>, body: Bytes) -> Answered<Diff> {
    Ok(Json(backend.git.diff(name(&deploy)?, read(body)?).await?))
}

async fn plan_back(backend: State<Backend>, Path(deploy): Path<String>, body: Bytes) -> Answered<Diff> {
    Ok(Json(backend.deploys.plan_back(name(&deploy)?, read(body)?).await?))
}

fn change(request: fn(Bytes) -> Result<Request, Refusal>) -> MethodRouter<Backend> {
    post(
        move |backend: State<Backend>, Path(deploy): Path<String>, caller: Extension<RequestContext>, body: Bytes| async move {
            command(&backend.agent, by(&caller, Command::Deploy(name(&deploy)?, Box::new(request(body)?)))).await
        },
    )
}

fn rollback(Rollback { revision, orphan_data }: Rollback) -> Request {
    if orphan_data { Request::BackOrphaningData(revision) } else { Request::Back(revision) }
}
