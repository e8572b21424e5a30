//! The routes below `/api/deploys`.

use super::permissions;
use super::releases::Changed;
use crate::GitSource;
use crate::context::Context;
use crate::wire::{Diff, Pause, Revision, Rollback};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::{by, command};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Applied;
use regrow_api::wire::Refusal;
use regrow_app_planner::{AppError, DeployDetails, Request};
use regrow_control::reconcile::Command;
use regrow_model::Name;
use regrow_model::app::ReleaseId;
use regrow_scheduler::canary;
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
        .get("/api/deploys", "All apps, with their releases.", list)
        .get("/api/deploys/{name}", "One app, with its releases.", one)
        .get(
            "/api/deploys/{name}/build-output/{commit}",
            "The end of the output of a release's build. `null`: none is kept.",
            build_output,
        )
        .post("/api/deploys/{name}/diff", "The changes that a commit of the app's repository would make.", diff)
        .post("/api/deploys/{name}/back/plan", "The changes that a rollback would make.", plan_back)
        .post("/api/deploys/{name}/back", "Rolls an app back to an earlier release.", roll_back)
        .post("/api/deploys/{name}/pause", "Deploys nothing new until the app is resumed.", pause)
        .with(change("/api/deploys/{name}/resume", "Deploys new releases again.", || Request::Resume))
        .with(change("/api/deploys/{name}/retry", "Tries the newest release again.", || Request::Retry))
        .with(change(
            "/api/deploys/{name}/promote",
            "Ends the app's canaries early, and rolls the release out.",
            || Request::Canaries(canary::Request::Promote),
        ))
        .with(change("/api/deploys/{name}/abort", "Stops the app's canaries, and rolls the release back.", || {
            Request::Canaries(canary::Request::Abort)
        }))
        .with(change("/api/deploys/{name}/sync", "Fetches the app's repository now.", || Request::Sync))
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

async fn diff(backend: State<Backend>, Path(deploy): Path<String>, body: JsonBody<Revision>) -> Answered<Diff> {
    Ok(Json(backend.git.diff(name(&deploy)?, body.read()?).await?))
}

async fn plan_back(backend: State<Backend>, Path(deploy): Path<String>, body: JsonBody<Revision>) -> Answered<Diff> {
    Ok(Json(backend.deploys.plan_back(name(&deploy)?, body.read()?).await?))
}

fn change(path: &str, summary: &'static str, request: fn() -> Request) -> Route<Backend> {
    let handler = move |backend: State<Backend>, Path(app): Path<String>, caller: Extension<RequestContext>| async move {
        command(&backend.agent, by(&caller, Command::Deploy(name(&app)?, Box::new(request())))).await
    };
    Route::post(path, summary, handler)
}

async fn pause(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<Pause>,
) -> Changed<Applied> {
    let request = Request::Pause(body.read()?.why);
    command(&backend.agent, by(&caller, Command::Deploy(name(&app)?, Box::new(request)))).await
}

async fn roll_back(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: JsonBody<Rollback>,
) -> Changed<Applied> {
    let app = name(&app)?;
    let Rollback { mut revision, orphan_data } = body.read()?;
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
) -> Result<ReleaseId, Refusal> {
    let deployer = Deployer::of(&backend.agent, caller, app).await?;
    let checked = backend.deploys.inspect(app.clone(), move |deploy| {
        let target = deploy.back_to(revision.as_deref())?;
        let release = deploy.release(target.release).ok_or_else(|| AppError::NoEarlierCommit(deploy.name.clone()))?;
        let secrets = Vec::from_iter(release.all().flat_map(|(_, object)| object.definition.secrets()));
        let permitted =
            deployer.may_use(&secrets).and_then(|()| deployer.may_release(deploy, &deploy.restored(release)));
        Ok(permitted.map(|()| target.commit))
    });
    checked.await?
}
