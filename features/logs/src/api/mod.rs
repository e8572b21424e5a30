//! The logs of all nodes over HTTP.

use crate::ship::Reply;
use crate::tasks::LogArchive;
use crate::wire::{LogsStatus, SearchRequest, SearchResponse, StatusQuery};
use axum::body::Bytes;
use axum::extract::State;
use axum::http::Method;
use axum::routing::post;
use axum::{Extension, Json};
use regrow_agent::api::app_access::AppObjects;
use regrow_api::access::{Caller, RequestContext};
use regrow_api::mount::{Api, Permission, Query, read};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::Kind;
use std::sync::Arc;

/// A full batch and one more line, of which JSON may escape every byte.
const LOAD_BYTES_MAX: usize = 40 << 20;

const PERMISSIONS: &[Permission] = &[
    ("/api/logs/search", |_| Asked::viewer_or(&Asked::Logs)),
    ("/api/logs/status", |_| Asked::Objects(Access::Read, Kind::Cluster)),
    ("/api/logs/load", |_| Asked::Objects(Access::Write, Kind::Cluster)),
];

/// Searches what the caller may read.
pub async fn search_as(
    logs: &LogArchive,
    caller: &Caller,
    mut request: SearchRequest,
) -> Result<SearchResponse, Refusal> {
    if !caller.apps().is_empty() {
        limit_to_apps(&mut request, &AppObjects::of(&logs.agent, caller).await?);
        return Ok(logs.search(request).await?);
    }
    let reads = |kind| caller.may(&Asked::Objects(Access::Read, kind)).is_ok();
    request.without_instances |= !reads(Kind::Group) && !reads(Kind::Instance);
    if !reads(Kind::Job) {
        let of_jobs = caller.scopes().iter().filter(|scope| scope.kind == Kind::Job);
        request.only_jobs = of_jobs.filter_map(|scope| scope.names.clone()).collect();
        request.without_jobs |= request.only_jobs.is_empty();
    }
    Ok(logs.search(request).await?)
}

/// An empty list in a request would mean all.
fn limit_to_apps(request: &mut SearchRequest, own: &AppObjects) {
    request.only_groups = own.names(Kind::Group).cloned().collect();
    request.without_instances |= request.only_groups.is_empty();
    request.only_jobs = own.names(Kind::Job).map(ToString::to_string).collect();
    request.without_jobs |= request.only_jobs.is_empty();
}

pub(crate) fn api(logs: Arc<LogArchive>) -> Api {
    Api::new("/api/logs", PERMISSIONS)
        .post("/api/logs/search", "Searches the logs of all nodes.", search)
        .get("/api/logs/status", "The size of each node's archive, and the state of its shipping.", status)
        .with(
            Route::internal(
                "/api/logs/load",
                "Sends lines to a log server, for `regrow logs --into`.",
                Method::POST,
                post(load),
            )
            .limit(LOAD_BYTES_MAX),
        )
        .with_state(logs)
}

type Backend = State<Arc<LogArchive>>;

async fn search(
    logs: Backend,
    context: Extension<RequestContext>,
    body: JsonBody<SearchRequest>,
) -> Result<Json<SearchResponse>, Refusal> {
    search_as(&logs, context.caller(), body.read()?).await.map(Json)
}

async fn status(logs: Backend, Query(query): Query<StatusQuery>) -> Result<Json<LogsStatus>, Refusal> {
    Ok(Json(logs.status(query).await?))
}

async fn load(logs: Backend, body: Bytes) -> Result<Json<Reply>, Refusal> {
    Ok(Json(logs.load(read(body)?).await?))
}
