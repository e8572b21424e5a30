//! The seam between the agent and its features.
//!
//! A feature's `start` gets the [`Setup`](crate::Setup) of an agent, and hands back a [`Feature`]. The agent knows no feature
//! by name: the binary has the list.

use crate::background::Task;
use futures_util::FutureExt;
use regrow_api::mount::Api;
use regrow_api::{AgentError, BoxFuture};
use regrow_control::doctor::Finding;
use regrow_control::metrics::Page;
use regrow_model::spec::Spec;

/// Answers a question of the agent.
pub(crate) type Source<T> = Box<dyn Fn() -> BoxFuture<'static, T> + Send + Sync>;

/// Asks the nodes whether they can do what a spec wants. An error refuses the spec.
pub type SpecCheck = Box<dyn Fn(&Spec) -> BoxFuture<'static, Result<(), AgentError>> + Send + Sync>;

/// The tasks, routes and hooks of one feature. Most have only tasks and routes.
#[derive(Default)]
pub struct Feature {
    /// Its background tasks.
    pub tasks: Vec<Task>,
    /// Its routes on the HTTP listener and the socket.
    pub apis: Vec<Api>,
    /// Each serves a listener of the feature's own, until the agent closes its listeners.
    pub servers: Vec<BoxFuture<'static, ()>>,
    /// Its part of `/metrics`.
    pub metrics: Option<Source<Page>>,
    /// Its part of `regrow doctor` for this node.
    pub findings: Option<Source<Vec<Finding>>>,
    /// Runs before a spec is applied.
    pub spec_check: Option<SpecCheck>,
    /// Ends when the feature has finished its work, which it does in [`Phase::Draining`]. The agent serves until then.
    pub drained: Option<BoxFuture<'static, ()>>,
    /// Runs after the node's instances were stopped for good, before the tasks end.
    pub flush: Option<BoxFuture<'static, ()>>,
}

/// How far an agent is with its shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It has not begun.
    #[default]
    Running,
    /// Take no new work, and finish the rest.
    Draining,
    /// End all work now.
    Stopping,
}

/// A [`Source`] that calls `answer` with a clone of `state`.
pub fn source<S, T, F>(state: S, answer: fn(S) -> F) -> Option<Source<T>>
where
    S: Clone + Send + Sync + 'static,
    F: Future<Output = T> + Send + 'static,
{
    Some(Box::new(move || answer(state.clone()).boxed()))
}
