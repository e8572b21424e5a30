//! How the backend of an API answers.

use regrow_model::{InstanceId, Name};
use std::pin::Pin;
use tokio::sync::mpsc;

/// A future that can be sent between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Lines of JSON, without their line ends, until the sender has no more. The channel is bounded: a slow reader blocks
/// the sender.
pub type Lines = mpsc::Receiver<String>;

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
