//! A value that a task derives from the view, without scanning a table after each change of another.

use crate::Agent;
use regrow_api::AgentError;
use regrow_model::View;

/// Keeps the result of a function of the view while the versions of its inputs stay.
pub struct Memo<V, T> {
    versions: fn(&View) -> V,
    compute: fn(&View) -> T,
    last: Option<(V, T)>,
}

impl<V: PartialEq + Send + 'static, T: Send + 'static> Memo<V, T> {
    /// `versions` must cover all that `compute` reads: see [`View::versions`].
    pub fn new(versions: fn(&View) -> V, compute: fn(&View) -> T) -> Self {
        Memo { versions, compute, last: None }
    }

    /// The value for the current view. It fails when the agent ends.
    pub async fn get(&mut self, agent: &Agent) -> Result<&T, AgentError> {
        let (versions, compute, last) = (self.versions, self.compute, self.last.take());
        let current = agent.inspect(move |it| {
            let versions = versions(it.view());
            last.filter(|(known, _)| *known == versions).unwrap_or_else(|| (versions, compute(it.view())))
        });
        Ok(&self.last.insert(current.await?).1)
    }
}
