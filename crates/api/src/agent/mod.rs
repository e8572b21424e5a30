//! What an API can ask of the agent behind it.

pub mod http;

use crate::wire::{EventsQuery, LogsQuery, RenderedTemplate, UsageQuery};
use regrow_control::apply::{Difference, Replication, Resolved};
use regrow_control::explain::Explanation;
use regrow_control::reconcile::{Answer, Command};
use regrow_control::status::hosts::ClusterHosts;
use regrow_control::status::usage::Usage;
use regrow_control::status::{Drained, Status};
use regrow_model::desired::StoreMember;
use regrow_model::feature::Feature;
use regrow_model::{InstanceId, Name, Plan, Ref};
use std::pin::Pin;
use tokio::sync::mpsc;

/// A future that can be sent between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Lines of JSON, without their line ends, until the sender has no more. The channel is bounded: a slow reader blocks
/// the sender.
pub type Lines = mpsc::Receiver<String>;

/// The agent as the APIs use it.
pub trait Agent: Send + Sync + 'static {
    /// The cluster at a glance.
    fn status(&self) -> BoxFuture<'_, Result<Status, AgentError>>;
    /// The machines of the cluster.
    fn hosts(&self) -> BoxFuture<'_, Result<ClusterHosts, AgentError>>;
    /// What nodes and their instances use.
    fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<Usage, AgentError>>;
    /// What applying a spec would change, and the first actions of the agent.
    fn preview(&self, resolved: Resolved) -> BoxFuture<'_, Result<(Vec<Difference>, Plan), AgentError>>;
    /// The members that an order to replicate the store would start.
    fn store_members(&self, wanted: Replication) -> BoxFuture<'_, Result<Vec<StoreMember>, AgentError>>;
    /// What the agent would do now, without a change of the spec.
    fn plan(&self) -> BoxFuture<'_, Result<Plan, AgentError>>;
    /// Changes something.
    fn command(&self, command: Command) -> BoxFuture<'_, Result<Answer, AgentError>>;
    /// Refuses a feature that the agent of some node lacks.
    fn require(&self, feature: Feature) -> BoxFuture<'_, Result<(), AgentError>>;
    /// What draining a node would do to each instance there.
    fn drained(&self, node: Name) -> BoxFuture<'_, Result<Vec<Drained>, AgentError>>;
    /// Why an object is as it is.
    fn explain(&self, object: Ref) -> BoxFuture<'_, Result<Explanation, AgentError>>;
    /// What a template renders to now, beside what is on disk.
    fn template(&self, name: Name) -> BoxFuture<'_, Result<RenderedTemplate, AgentError>>;
    /// Events, oldest first.
    fn events(&self, query: EventsQuery) -> BoxFuture<'_, Result<Lines, AgentError>>;
    /// Output of instances, oldest first, from whichever nodes have it.
    fn logs(&self, of: OutputOf, query: LogsQuery) -> BoxFuture<'_, Result<Lines, AgentError>>;
}

/// Whose output is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutputOf {
    /// One instance's.
    Instance(InstanceId),
    /// That of all instances of a group. Each line has its `instance`.
    Group(Name),
}

/// Why the agent refused a request. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// The request is wrong; the caller's fault.
    #[error("{0}")]
    Usage(String),
    /// The state of the cluster does not allow it.
    #[error("{0}")]
    Refused(String),
    /// There is no such object.
    #[error("{0}")]
    NotFound(String),
    /// It cannot be done now; retryable.
    #[error("{0}")]
    Unavailable(String),
}

impl AgentError {
    /// The same kind of error with another text.
    pub fn map(mut self, change: impl FnOnce(&str) -> String) -> AgentError {
        let (AgentError::Usage(text)
        | AgentError::Refused(text)
        | AgentError::NotFound(text)
        | AgentError::Unavailable(text)) = &mut self;
        *text = change(text);
        self
    }
}
