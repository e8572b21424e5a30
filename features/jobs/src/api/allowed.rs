//! Jobs and runs as far as a caller's token is for them.

use super::Jobs;
use crate::wire::{RUNS_LISTED_MAX, RunsQuery};
use regrow_api::access::RequestContext;
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_control::job::order::RunRequest;
use regrow_model::run::Run;
use regrow_model::spec::Job;
use regrow_model::{Kind, Name, RunId};
use std::collections::BTreeMap;

/// The jobs that the caller may see.
pub async fn jobs(jobs: &dyn Jobs, context: &RequestContext) -> Result<BTreeMap<Name, Job>, Refusal> {
    let mut all = jobs.jobs().await?;
    all.retain(|name, _| context.caller().reads(Kind::Job, name.as_str()));
    Ok(all)
}

/// The runs that the caller may see.
pub async fn runs(jobs: &dyn Jobs, context: &RequestContext, query: RunsQuery) -> Result<Vec<Run>, Refusal> {
    if let Some(job) = &query.job {
        context.may_object(Access::Read, Kind::Job, job.as_str())?;
    }
    if query.job.is_some() || has_all(context, Access::Read) {
        return Ok(jobs.runs(query).await?);
    }
    let all = jobs.runs(RunsQuery { limit: RUNS_LISTED_MAX, ..query }).await?.into_iter();
    Ok(all.filter(|run| context.caller().reads(Kind::Job, run.order.job.as_str())).take(query.limit).collect())
}

/// A run, if the caller has this access to its job.
pub async fn run(jobs: &dyn Jobs, context: &RequestContext, access: Access, id: &RunId) -> Result<Run, Refusal> {
    let gone = || not_found(format!("there is no run {id}: it was never accepted here, or its retention is over"));
    let run = jobs.run(id.clone()).await?.ok_or_else(gone)?;
    context.may_object(access, Kind::Job, run.order.job.as_str())?;
    Ok(run)
}

/// Refuses a caller who may not cancel or repeat a run.
pub async fn change(jobs: &dyn Jobs, context: &RequestContext, id: &RunId) -> Result<(), Refusal> {
    if has_all(context, Access::Write) { Ok(()) } else { run(jobs, context, Access::Write, id).await.map(drop) }
}

/// A request for a run, if the caller may make it.
pub(crate) fn request(context: &RequestContext, job: &Name, mut request: RunRequest) -> Result<RunRequest, Refusal> {
    context.may_object(Access::Write, Kind::Job, job.as_str())?;
    // All jobs share their keys. With another job's key, this caller could keep that job's next run from starting.
    if !has_all(context, Access::Write) {
        request.key = request.key.map(|key| format!("job/{job}/{key}"));
    }
    Ok(request)
}

fn has_all(context: &RequestContext, access: Access) -> bool {
    context.caller().may(&Asked::Objects(access, Kind::Job)).is_ok()
}
