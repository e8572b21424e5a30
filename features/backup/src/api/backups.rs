//! The routes of `regrow backup`.

use super::download;
use crate::client::access;
use crate::error::OrderError;
use crate::wire::{BACKUPS, Download};
use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_agent::api::app_access::Deployer;
use regrow_agent::api::cluster::{by, command};
use regrow_api::AgentError;
use regrow_api::access::{Refused, RequestContext, Target};
use regrow_api::mount::{Api, Permission, Query, usage};
use regrow_api::openapi::{BYTES, JsonBody, Route, Shape};
use regrow_api::wire::{Applied, Refusal};
use regrow_backup_planner::restore::{self, MovePlan, MoveRequest, RestorePlan, RestoreRequest};
use regrow_backup_planner::{self as data_backup, BackupError, BackupListing, Request, Selection};
use regrow_control::access::{Access, Asked};
use regrow_control::reconcile::Command;
use regrow_model::app::Privilege;
use regrow_model::backup::{BackupStep, ListedBackup};
use regrow_model::{CauseId, Kind};
use regrow_node::clock::now;

const READ_CLUSTER: Asked<'static> = Asked::Objects(Access::Read, Kind::Cluster);
/// A backup has all data of an app, so it needs as much as `apply`.
const APPLY: Asked<'static> = Asked::Objects(Access::Write, Kind::Cluster);

const PERMISSIONS: &[Permission] = &[
    // As a change, it is in the audit log.
    ("/api/backups/key", |_| Asked::Credentials(Access::Write)),
    // The deployer of an app does not choose nodes.
    ("/api/backups/move/*", |_| APPLY),
    ("/api/backups/*", |request| match request.access() {
        Access::Read => Asked::viewer_or(&READ_CLUSTER),
        Access::Write => Asked::App { access: Access::Write, name: None, otherwise: &APPLY },
    }),
];

type Changed = Result<(Extension<CauseId>, Json<Applied>), Refusal>;

pub(crate) fn api(agent: Agent) -> Api {
    Api::new(BACKUPS, PERMISSIONS)
        .get("/api/backups", "The backups of data, and the progress of restores.", list)
        .with(run("/api/backups/take", "Asks for a backup now. The list has the result.", BackupStep::Take))
        .with(run("/api/backups/verify", "Asks for a test restore now. The list has the result.", BackupStep::Verify))
        .post("/api/backups/restore/plan", "The effects that a restore would have.", plan_restore)
        .post("/api/backups/restore", "Begins a restore. The list has its progress.", start_restore)
        .post("/api/backups/move/plan", "The effects that a move of data would have.", plan_move)
        .post("/api/backups/move", "Begins to move data to another node. The list has its progress.", start_move)
        .post("/api/backups/download/plan", "The backup of each slot that a download would get.", plan_download)
        .with(Route::post("/api/backups/download", "One backup as a tar archive.", send_download).answers(
            StatusCode::OK,
            BYTES,
            Shape::Binary,
        ))
        .post("/api/backups/key", "The recovery key.", show_key)
        .with_state(agent)
}

async fn list(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    Query(selection): Query<Selection>,
) -> Result<Json<BackupListing>, Refusal> {
    let selection = resolved(&agent, &context, selection, Access::Read).await?;
    Ok(Json(agent.report(move |snapshot| data_backup::listing(&snapshot.view, &selection, now())).await?))
}

fn run(path: &str, summary: &'static str, step: BackupStep) -> Route<Agent> {
    Route::post(
        path,
        summary,
        async move |State(agent): State<Agent>,
                    Extension(context): Extension<RequestContext>,
                    body: JsonBody<Selection>| {
            let selection = resolved(&agent, &context, body.read()?, Access::Write).await?;
            change(&agent, &context, Request::Run(step, selection)).await
        },
    )
}

async fn plan_restore(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<RestoreRequest>,
) -> Result<Json<RestorePlan>, Refusal> {
    let request = permitted_restore(&agent, &context, body.read()?).await?;
    Ok(Json(agent.report(move |snapshot| restore::plan(&snapshot.view, &request)).await?.map_err(refused)?))
}

async fn start_restore(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<RestoreRequest>,
) -> Changed {
    let request = permitted_restore(&agent, &context, body.read()?).await?;
    change(&agent, &context, Request::Restore(request)).await
}

async fn plan_move(State(agent): State<Agent>, body: JsonBody<MoveRequest>) -> Result<Json<MovePlan>, Refusal> {
    let request: MoveRequest = body.read()?;
    Ok(Json(agent.report(move |snapshot| restore::plan_move(&snapshot.view, &request)).await?.map_err(refused)?))
}

async fn start_move(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<MoveRequest>,
) -> Changed {
    change(&agent, &context, Request::Move(body.read()?)).await
}

async fn plan_download(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<Download>,
) -> Result<Json<Vec<ListedBackup>>, Refusal> {
    Ok(Json(downloads(&agent, &context, body.read()?).await?))
}

async fn send_download(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<Download>,
) -> Result<Body, Refusal> {
    let [listed] = &downloads(&agent, &context, body.read()?).await?[..] else {
        return Err(usage("several backups fit; name the whole id of one".to_owned()));
    };
    Ok(download::archive(&agent, &listed.repository, &listed.backup.id).await.map_err(unavailable)?)
}

async fn show_key(State(agent): State<Agent>) -> Result<Json<String>, Refusal> {
    let key = access::recovery_key(&agent).await.map_err(unavailable)?;
    access::record(&agent, Request::KeyShown).await.map_err(unavailable)?;
    Ok(Json(key.expose().to_owned()))
}

async fn downloads(agent: &Agent, context: &RequestContext, wanted: Download) -> Result<Vec<ListedBackup>, Refusal> {
    let selection = resolved(agent, context, wanted.selection, Access::Write).await?;
    let deployer = deployer(agent, context, &selection).await?;
    let found = agent.report(move |snapshot| restore::downloads(&snapshot.view, &selection, &wanted.backup));
    let found = found.await?.map_err(refused)?;
    // An earlier release of an administrator can have had such data.
    let mut contents = found.iter().flat_map(|listed| listed.backup.contents.values());
    let has_node_files = contents.any(|content| content.path.starts_with("node/"));
    let privileges = deployer.as_ref().and_then(Deployer::privileges);
    if has_node_files && privileges.is_some_and(|privileges| !privileges.contains(&Privilege::HostFiles)) {
        return Err(
            Refused::Denied("this backup has files of the node, which needs `--allow host-files`".into()).into()
        );
    }
    Ok(found)
}

async fn change(agent: &Agent, context: &RequestContext, request: Request) -> Changed {
    command(agent, by(context, Command::Backup(Box::new(request)))).await
}

/// The table of permissions has admitted the callers of any app.
fn may(context: &RequestContext, selection: &Selection, access: Access) -> Result<(), Refusal> {
    let otherwise = if access == Access::Read { &READ_CLUSTER } else { &APPLY };
    let asked = match &selection.app {
        Some(app) => Asked::App { access, name: Some(app.as_str()), otherwise },
        None => *otherwise,
    };
    let target =
        || Target::Named(selection.app.as_ref().map_or("backups".to_owned(), |app| format!("backups of {app}")));
    Ok(context.may(&asked, "use", target).map(drop)?)
}

/// A removed app can have had another name, for which the caller needs the permission too.
async fn resolved(
    agent: &Agent,
    context: &RequestContext,
    selection: Selection,
    access: Access,
) -> Result<Selection, Refusal> {
    may(context, &selection, access)?;
    let selection = agent.report(move |snapshot| selection.resolved(&snapshot.view)).await?.map_err(refused)?;
    may(context, &selection, access)?;
    Ok(selection)
}

async fn permitted_restore(
    agent: &Agent,
    context: &RequestContext,
    request: RestoreRequest,
) -> Result<RestoreRequest, Refusal> {
    if let Some(original) = &request.from {
        let of_original = Selection { app: Some(original.clone()), group: None };
        may(context, &of_original, Access::Write)?;
        deployer(agent, context, &of_original).await?;
    }
    let selection = resolved(agent, context, request.selection, Access::Write).await?;
    deployer(agent, context, &selection).await?;
    Ok(RestoreRequest { selection, ..request })
}

/// The data of an app is for those who could deploy it as it runs now.
async fn deployer(agent: &Agent, context: &RequestContext, selection: &Selection) -> Result<Option<Deployer>, Refusal> {
    let Some(app) = &selection.app else { return Ok(None) };
    Ok(Some(Deployer::of(agent, context, app).await?))
}

fn refused(error: BackupError) -> AgentError {
    regrow_agent::agent::order(&error.into())
}

fn unavailable(error: OrderError) -> AgentError {
    AgentError::Unavailable(error.to_string())
}
