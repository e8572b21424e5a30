//! The queue of runs as the API of jobs uses it.

use crate::api::Jobs;
use crate::tasks::cluster;
use crate::wire::{LogPiece, RetryRequest, RunsQuery, ScheduleLine};
use regrow_agent::Agent;
use regrow_sys::error::with_causes;

use regrow_api::{AgentError, BoxFuture};
use regrow_control::job::order::{self, OrderError, RunRequest};
use regrow_control::job::schedule::next_after;
use regrow_control::job::why::{Around, waits};
use regrow_model::run::{Order, Run, State, Worker};
use regrow_model::spec::Job;
use regrow_model::{Name, RunId, View};
use regrow_node::clock::now;
use regrow_queue::limits::LISTED_MAX;
use regrow_queue::{Error, Queue, Submission, tend};
use regrow_text::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// See the module.
pub struct JobsApi {
    agent: Agent,
    queue: Arc<dyn Queue>,
}

impl JobsApi {
    /// The jobs of this agent.
    pub fn new(agent: Agent) -> JobsApi {
        JobsApi { queue: agent.queue().clone(), agent }
    }

    async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&View) -> T + Send + 'static,
    ) -> Result<T, AgentError> {
        let looked = self.agent.inspect(move |reconciler| look(reconciler.view())).await;
        looked.map_err(|error: AgentError| AgentError::Unavailable(error.to_string()))
    }

    /// Accepts an order.
    async fn accept(&self, order: Order, request: &RunRequest, dead: &BTreeSet<String>) -> Result<RunId, AgentError> {
        let now = now();
        let run = tend::waiting(order, order::due(request, now), now, dead);
        let id = run.id.clone();
        let ids = self.queue.submit(vec![Submission { run, key: request.key.clone() }]).await.map_err(unavailable)?;
        Ok(ids.into_iter().next().unwrap_or(id))
    }

    async fn ended_run(&self, id: RunId) -> Result<Run, AgentError> {
        let run = self.queue.get(id.clone()).await.map_err(unavailable)?.ok_or_else(|| no_run(&id))?;
        if !run.state.is_final() {
            return Err(AgentError::Refused(format!("run {id} is {}: it is repeated when it has ended", run.state)));
        }
        Ok(run)
    }

    async fn repeat(&self, id: RunId, retry: RetryRequest, by: String) -> Result<RunId, AgentError> {
        let run = self.ended_run(id.clone()).await?;
        let limit: Vec<String> = match (&run.result, retry.failed_hosts) {
            (Some(result), true) => result.failed_hosts().map(str::to_owned).collect(),
            _ => Vec::new(),
        };
        if retry.failed_hosts && limit.is_empty() {
            return Err(AgentError::Refused(format!("nothing has failed on a host in run {id}")));
        }
        let request = RunRequest {
            parameters: run.order.answers.clone().into_iter().collect(),
            priority: Some(run.order.priority),
            limit,
            ..RunRequest::default()
        };
        let (job, asked) = (run.order.job.clone(), request.clone());
        let (order, dead) = self
            .inspect(move |view| {
                let order = order::order(view, &job, &asked, &by, now());
                // A job that is gone is repeated as it was, unless other hosts are wanted.
                let kept = |order: &Order| Order { by: by.clone(), deadline: None, ..order.clone() };
                let order = match order {
                    Err(OrderError::NoJob(_)) if !retry.failed_hosts => Ok(kept(&run.order)),
                    order => order,
                };
                (order, cluster::dead(view))
            })
            .await?;
        self.accept(order.map_err(refused)?, &request, &dead).await
    }

    /// Why a run waits.
    async fn reasons(&self, id: RunId) -> Result<Vec<String>, AgentError> {
        let run = self.queue.get(id.clone()).await.map_err(unavailable)?.ok_or_else(|| no_run(&id))?;
        if !matches!(run.state, State::Queued | State::Parked) {
            return Ok(Vec::new());
        }
        let live = self.queue.list(false, LISTED_MAX).await.map_err(unavailable)?;
        let workers = self.queue.workers().await.map_err(unavailable)?;
        let dead = self.inspect(cluster::dead).await?;
        Ok(waits(&run, Around { live: &live, workers: &workers, dead: &dead }, now()))
    }

    async fn schedule_lines(&self) -> Result<Vec<ScheduleLine>, AgentError> {
        let schedules = self.inspect(|view| view.schedules.clone()).await?;
        let mut lines = Vec::with_capacity(schedules.len());
        for (name, schedule) in schedules {
            let fired = self.queue.fired(name.clone()).await.map_err(unavailable)?.unwrap_or_default();
            let mut runs = Vec::new();
            for id in fired.runs {
                let run = self.queue.get(id).await.map_err(unavailable)?;
                runs.extend(run.filter(|run| !run.state.is_final()).map(|run| run.id));
            }
            let spec = schedule.spec.clone();
            let next = if spec.paused { None } else { next_after(&spec, fired.at.max(schedule.at)) };
            lines.push(ScheduleLine { name, schedule: spec, next, last: Some(fired.at).filter(|at| at.0 > 0), runs });
        }
        Ok(lines)
    }

    async fn secret_of(&self, job: Name) -> Result<Option<Secret>, AgentError> {
        let found = self
            .inspect(move |view| {
                let job = view.jobs.get(&job)?;
                Some((job.spec.webhook.clone()?, job.root.clone()))
            })
            .await?;
        let Some((secret, root)) = found else { return Ok(None) };
        self.agent.secrets.one("webhook", &secret, &root).await.map(Some).map_err(AgentError::Unavailable)
    }
}

fn no_run(id: &RunId) -> AgentError {
    AgentError::NotFound(Error::NoRun(id.clone()).to_string())
}

fn unavailable(error: Error) -> AgentError {
    match error {
        Error::NoRun(id) => no_run(&id),
        error => AgentError::Unavailable(with_causes(&error)),
    }
}

fn refused(error: OrderError) -> AgentError {
    match error {
        OrderError::NoJob(_) => AgentError::NotFound(error.to_string()),
        _ => AgentError::Usage(error.to_string()),
    }
}

impl Jobs for JobsApi {
    fn jobs(&self) -> BoxFuture<'_, Result<BTreeMap<Name, Job>, AgentError>> {
        let jobs = |view: &View| view.jobs.iter().map(|(name, job)| (name.clone(), job.spec.clone())).collect();
        Box::pin(self.inspect(jobs))
    }

    fn schedules(&self) -> BoxFuture<'_, Result<Vec<ScheduleLine>, AgentError>> {
        Box::pin(self.schedule_lines())
    }

    fn submit(&self, job: Name, request: RunRequest, by: String) -> BoxFuture<'_, Result<RunId, AgentError>> {
        Box::pin(async move {
            let asked = request.clone();
            let (order, dead) =
                self.inspect(move |view| (order::order(view, &job, &asked, &by, now()), cluster::dead(view))).await?;
            self.accept(order.map_err(refused)?, &request, &dead).await
        })
    }

    fn retry(&self, id: RunId, retry: RetryRequest, by: String) -> BoxFuture<'_, Result<RunId, AgentError>> {
        Box::pin(self.repeat(id, retry, by))
    }

    fn run(&self, id: RunId) -> BoxFuture<'_, Result<Option<Run>, AgentError>> {
        Box::pin(async move { self.queue.get(id).await.map_err(unavailable) })
    }

    fn runs(&self, query: RunsQuery) -> BoxFuture<'_, Result<Vec<Run>, AgentError>> {
        Box::pin(async move {
            let limit = query.limit.clamp(1, LISTED_MAX);
            // With a filter, read more runs than are returned.
            let looked_at = if query.job.is_some() || query.state.is_some() { LISTED_MAX } else { limit };
            let mut runs = self.queue.list(query.ended, looked_at).await.map_err(unavailable)?;
            runs.retain(|run| {
                query.job.as_ref().is_none_or(|job| run.order.job == *job)
                    && query.state.is_none_or(|state| run.state == state)
            });
            runs.sort_by(|one, other| other.id.cmp(&one.id));
            runs.truncate(limit);
            Ok(runs)
        })
    }

    fn waits(&self, id: RunId) -> BoxFuture<'_, Result<Vec<String>, AgentError>> {
        Box::pin(self.reasons(id))
    }

    fn cancel(&self, id: RunId, by: String) -> BoxFuture<'_, Result<bool, AgentError>> {
        Box::pin(async move { self.queue.cancel(id, by).await.map_err(unavailable) })
    }

    fn log(&self, id: RunId, after: Option<String>) -> BoxFuture<'_, Result<Vec<LogPiece>, AgentError>> {
        Box::pin(async move {
            let chunks = self.queue.log(id, after).await.map_err(unavailable)?;
            Ok(chunks.into_iter().map(|chunk| LogPiece { cursor: chunk.cursor, lines: chunk.lines }).collect())
        })
    }

    fn workers(&self) -> BoxFuture<'_, Result<Vec<Worker>, AgentError>> {
        Box::pin(async move { self.queue.workers().await.map_err(unavailable) })
    }

    fn webhook(&self, job: Name) -> BoxFuture<'_, Result<Option<Secret>, AgentError>> {
        Box::pin(self.secret_of(job))
    }
}
