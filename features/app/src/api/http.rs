//! The routes below `/api/deploys`.

use super::permissions;
use crate::GitSource;
use crate::context::Context;
use crate::wire::{Diff, Pause, Rollback};
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, get, post};
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::{by, command};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, read};
use regrow_api::wire::Refusal;
use regrow_control::features::app::{DeployDetails, DeployError, Request};
use regrow_control::features::canary;
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_model::app::CommitId;
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[("/api/deploys/*", permissions::of_deploys)];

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
        .route("/api/deploys/{name}/build-output/{commit}", get(build_output))
        .route("/api/deploys/{name}/diff", post(diff))
        .route("/api/deploys/{name}/back/plan", post(plan_back))
        .route("/api/deploys/{name}/back", post(roll_back))
        .route("/api/deploys/{name}/pause", change(|body| read(body).map(|Pause { why }| Request::Pause(why))))
        .route("/api/deploys/{name}/resume", change(|_| Ok(Request::Resume)))
        .route("/api/deploys/{name}/retry", change(|_| Ok(Request::Retry)))
        .route("/api/deploys/{name}/promote", change(|_| Ok(Request::Canaries(canary::Request::Promote))))
        .route("/api/deploys/{name}/abort", change(|_| Ok(Request::Canaries(canary::Request::Abort))))
        .route("/api/deploys/{name}/sync", change(|_| Ok(Request::Sync)))
        .with_state(backend)
}

async fn list(backend: State<Backend>, context: Extension<RequestContext>) -> Answered<Vec<DeployDetails>> {
    let mut apps = backend.deploys.list().await?;
    apps.retain(|app| permissions::is_listed_for(context.caller(), &app.status.name));
    Ok(Json(apps))
}

async fn one(
    backend: State<Backend>,
    Path(deploy): Path<String>,
    caller: Extension<RequestContext>,
) -> Answered<DeployDetails> {
    let details = backend.deploys.details(name(&deploy)?).await?;
    permissions::may_view(&caller, &details.status.name, &permissions::READ_DEPLOYS)?;
    Ok(Json(details))
}

async fn build_output(
    backend: State<Backend>,
    Path((app, commit)): Path<(String, String)>,
) -> Answered<Option<String>> {
    let app = name(&app)?;
    let found = backend.deploys.inspect(app.clone(), move |deploy| Ok(deploy.find(&commit)?.info.id.clone()));
    Ok(Json(backend.deploys.build_output(&app, &found.await?).await?))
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

async fn roll_back(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: Bytes,
) -> impl IntoResponse {
    let app = name(&app)?;
    let Rollback { mut revision, orphan_data } = read(body)?;
    if caller.caller().privileges_in(&app).is_some() {
        revision = Some(checked_target(&backend, &caller, &app, revision).await?.to_string());
    }
    let request = if orphan_data { Request::BackOrphaningData(revision) } else { Request::Back(revision) };
    command(&backend.agent, by(&caller, Command::Deploy(app, Box::new(request)))).await
}

/// The commit that a deployer's rollback goes to. An earlier release may need more privileges than the current one.
async fn checked_target(
    backend: &Backend,
    caller: &RequestContext,
    app: &Name,
    revision: Option<String>,
) -> Result<CommitId, Refusal> {
    let deployer = Deployer::of(&backend.agent, caller, app).await?;
    let checked = backend.deploys.inspect(app.clone(), move |deploy| {
        let target = deploy.back_to(revision.as_deref())?;
        let release =
            deploy.release(target.release).ok_or_else(|| DeployError::NoEarlierCommit(deploy.name.clone()))?;
        let secrets = Vec::from_iter(release.all().flat_map(|(_, object)| object.definition.secrets()));
        let permitted =
            deployer.may_use(&secrets).and_then(|()| deployer.may_release(deploy, &deploy.restored(release)));
        Ok(permitted.map(|()| target.commit))
    });
    checked.await?
}
