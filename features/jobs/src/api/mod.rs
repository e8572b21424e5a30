//! Jobs and their runs: what the APIs can ask of the queue.

pub mod allowed;
pub mod ansible;
mod artefacts;
mod follow;
mod form;
pub mod http;
mod set_eip;
pub mod webhooks;

use crate::wire::{LogPiece, RetryRequest, RunsQuery, ScheduleLine};
use regrow_api::{AgentError, BoxFuture};
use regrow_control::job::order::RunRequest;
use regrow_model::run::{Run, Worker};
use regrow_model::spec::Job;
use regrow_model::{Name, RunId};
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long [`Jobs::changed`] waits by default. Followers get the news of a run up to this much later.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The jobs of the spec, and the queue of their runs.
pub trait Jobs: Send + Sync + 'static {
    /// The jobs, with the parameters of their runs.
    fn jobs(&self) -> BoxFuture<'_, Result<BTreeMap<Name, Job>, AgentError>>;

    /// The schedules, and when each is due next.
    fn schedules(&self) -> BoxFuture<'_, Result<Vec<ScheduleLine>, AgentError>>;

    /// Accepts a run. It is durable when this returns. `by`: the caller's name, for people.
    fn submit(&self, job: Name, request: RunRequest, by: String) -> BoxFuture<'_, Result<RunId, AgentError>>;

    /// Accepts a new run with the parameters of one that has ended.
    fn retry(&self, id: RunId, retry: RetryRequest, by: String) -> BoxFuture<'_, Result<RunId, AgentError>>;

    /// A run, ended or not; `None`: there is none, or its retention is over.
    fn run(&self, id: RunId) -> BoxFuture<'_, Result<Option<Run>, AgentError>>;

    /// Runs, the newest first.
    fn runs(&self, query: RunsQuery) -> BoxFuture<'_, Result<Vec<Run>, AgentError>>;

    /// Why a run waits: lines for people. Empty if it does not wait.
    fn waits(&self, id: RunId) -> BoxFuture<'_, Result<Vec<String>, AgentError>>;

    /// Ends a run; `false`: it had already ended.
    fn cancel(&self, id: RunId, by: String) -> BoxFuture<'_, Result<bool, AgentError>>;

    /// The pieces of a run's log after a cursor. Empty: there are no further ones yet.
    fn log(&self, id: RunId, after: Option<String>) -> BoxFuture<'_, Result<Vec<LogPiece>, AgentError>>;

    /// Waits until the log or the state of a run may have changed. It may return early. Default: after
    /// [`POLL_INTERVAL`].
    fn changed(&self, id: RunId) -> BoxFuture<'_, ()> {
        let _ = id;
        Box::pin(tokio::time::sleep(POLL_INTERVAL))
    }

    /// The workers that are alive: they hold a lease.
    fn workers(&self) -> BoxFuture<'_, Result<Vec<Worker>, AgentError>>;

    /// The secret that signs requests to a job's webhook; `None`: there is no such job, or it has no webhook.
    fn webhook(&self, job: Name) -> BoxFuture<'_, Result<Option<Secret>, AgentError>>;
}

/// All routes of jobs. `pools`: the agent that claims addresses for `/ansible/set_eip` while no job has that name.
pub fn apis(jobs: std::sync::Arc<dyn Jobs>, pools: Option<regrow_agent::Agent>) -> Vec<regrow_api::mount::Api> {
    vec![http::api(jobs.clone()), webhooks::api(jobs.clone()), ansible::api(jobs, pools)]
}
