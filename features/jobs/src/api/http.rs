//! Jobs and runs over HTTP: what the command line uses.

use super::follow::{self, Followers};
use super::{Jobs, allowed, artefacts};
use crate::wire::{Accepted, Cancelled, RUNS_LISTED_MAX, RetryRequest, RunDetail, RunsQuery, ScheduleLine, Submit};
use axum::extract::{Path, State};
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, Query, name, not_found, usage};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::run::{Run, Worker};
use regrow_model::spec::Job;
use regrow_model::{Kind, Name, RunId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The state of the handlers.
#[derive(Clone)]
pub(super) struct JobsApi {
    pub(super) jobs: Arc<dyn Jobs>,
    pub(super) followers: Followers,
    /// The agent, for the API that also claims addresses of pools.
    pub(super) pools: Option<Agent>,
}

impl JobsApi {
    pub(super) fn new(jobs: Arc<dyn Jobs>) -> JobsApi {
        JobsApi { jobs, followers: Followers::default(), pools: None }
    }
}

pub(super) type Answered<T> = Result<Json<T>, Refusal>;
/// The caller.
pub(super) type CallerContext = Extension<RequestContext>;

const PERMISSIONS: &[Permission] = &[
    ("/api/jobs/*", |request| Asked::SomeObjects(request.access(), Kind::Job)),
    ("/api/runs/*", |request| Asked::SomeObjects(request.access(), Kind::Job)),
    ("/api/workers", |request| Asked::Objects(request.access(), Kind::Job)),
    ("/api/schedules/*", |request| Asked::Objects(request.access(), Kind::Schedule)),
];

/// The API of jobs and runs.
pub fn api(jobs: Arc<dyn Jobs>) -> Api {
    routes().into_iter().fold(Api::new("/api", PERMISSIONS), Api::with).tagged("jobs").with_state(JobsApi::new(jobs))
}

fn routes() -> Vec<Route<JobsApi>> {
    let mut routes = vec![
        Route::get("/api/jobs", "The jobs of the spec, by name.", list),
        Route::get("/api/jobs/{name}", "A job.", show),
        Route::get("/api/schedules", "The schedules, and when each is due next.", schedules),
        Route::get("/api/workers", "The workers that are alive.", workers),
        Route::get("/api/runs", "Runs, the newest first.", runs),
        Route::post("/api/runs", "Accepts a run of a job. It is durable when the response arrives.", submit),
        Route::get("/api/runs/{id}", "A run, and why it waits.", run),
        Route::post("/api/runs/{id}/cancel", "Ends a run.", cancel),
        Route::post("/api/runs/{id}/retry", "Accepts a new run with the parameters of one that has ended.", retry),
    ];
    routes.extend(follow::routes());
    routes.extend(artefacts::routes());
    routes
}

async fn list(State(api): State<JobsApi>, caller: CallerContext) -> Answered<BTreeMap<Name, Job>> {
    Ok(Json(allowed::jobs(&*api.jobs, &caller).await?))
}

async fn show(State(api): State<JobsApi>, caller: CallerContext, Path(job): Path<String>) -> Answered<Job> {
    let job = name(&job)?;
    caller.may_object(Access::Read, Kind::Job, job.as_str())?;
    let found = api.jobs.jobs().await?.remove(&job);
    Ok(Json(found.ok_or_else(|| not_found(format!("there is no job `{job}`: `regrow job ls` lists them")))?))
}

async fn schedules(State(api): State<JobsApi>) -> Answered<Vec<ScheduleLine>> {
    Ok(Json(api.jobs.schedules().await?))
}

async fn workers(State(api): State<JobsApi>) -> Answered<Vec<Worker>> {
    Ok(Json(api.jobs.workers().await?))
}

async fn runs(State(api): State<JobsApi>, caller: CallerContext, Query(query): Query<RunsQuery>) -> Answered<Vec<Run>> {
    if !(1..=RUNS_LISTED_MAX).contains(&query.limit) {
        return Err(usage(format!("limit={} is not 1 to {RUNS_LISTED_MAX}", query.limit)));
    }
    Ok(Json(allowed::runs(&*api.jobs, &caller, query).await?))
}

async fn submit(State(api): State<JobsApi>, caller: CallerContext, body: JsonBody<Submit>) -> Answered<Accepted> {
    let Submit { job, request } = body.read()?;
    let request = allowed::request(&caller, &job, request)?;
    let id = api.jobs.submit(job, request, by(&caller)).await?;
    Ok(Json(Accepted { id }))
}

async fn run(State(api): State<JobsApi>, caller: CallerContext, Path(id): Path<String>) -> Answered<RunDetail> {
    let id = run_id(&id)?;
    let run = found(&api, &caller, &id).await?;
    let waits = if run.state.is_final() { Vec::new() } else { api.jobs.waits(id).await? };
    Ok(Json(RunDetail { run, waits }))
}

async fn cancel(State(api): State<JobsApi>, caller: CallerContext, Path(id): Path<String>) -> Answered<Cancelled> {
    let id = run_id(&id)?;
    allowed::change(&*api.jobs, &caller, &id).await?;
    let cancelled = api.jobs.cancel(id, by(&caller)).await?;
    Ok(Json(Cancelled { cancelled }))
}

/// An empty body repeats the whole run.
async fn retry(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
    body: JsonBody<RetryRequest>,
) -> Answered<Accepted> {
    let retry = body.read_or_default()?;
    let id = run_id(&id)?;
    allowed::change(&*api.jobs, &caller, &id).await?;
    let id = api.jobs.retry(id, retry, by(&caller)).await?;
    Ok(Json(Accepted { id }))
}

/// An id in a path. A text that is not an id names no run.
pub(super) fn run_id(text: &str) -> Result<RunId, Refusal> {
    text.parse().map_err(|error| not_found(format!("there is no such run: {error}")))
}

pub(super) async fn found(api: &JobsApi, caller: &RequestContext, id: &RunId) -> Result<Run, Refusal> {
    allowed::run(&*api.jobs, caller, Access::Read, id).await
}

/// The caller's name, for people. At an agent without keys it is not known.
pub(super) fn by(context: &RequestContext) -> String {
    Some(context.caller().name()).filter(|name| *name != "anybody").unwrap_or("http").to_owned()
}
