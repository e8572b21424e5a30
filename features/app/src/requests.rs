//! The backend of `/api/deploys`.

use super::context::Context;
use crate::api::{Diff, Revision};
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_control::features::app::{Deploy, DeployDetails, DeployError, ReleaseError};
use regrow_model::Name;
use regrow_node::clock::now;

impl Context {
    /// The details of all apps.
    pub(crate) async fn list(&self) -> Result<Vec<DeployDetails>, AgentError> {
        self.agent.report(|snapshot| Deploy::all(&snapshot.view).map(|deploy| deploy.details(now())).collect()).await
    }

    /// Previews the changes of a rollback.
    pub(crate) async fn plan_back(&self, name: Name, Revision { revision }: Revision) -> Result<Diff, AgentError> {
        self.inspect(name, move |deploy| {
            let target = deploy.back_to(revision.as_deref())?;
            let release = deploy.release(target.release).ok_or(ReleaseError::Gone);
            Ok(Diff::new(target.commit, release.and_then(|release| deploy.preview(release, now()))))
        })
        .await
    }

    /// Computes something from a deploy in the whole view.
    pub async fn inspect<T: Send + 'static>(
        &self,
        name: Name,
        look: impl FnOnce(Deploy<'_>) -> Result<T, DeployError> + Send + 'static,
    ) -> Result<T, AgentError> {
        self.agent.dry_run(move |snapshot| Deploy::of(&snapshot.view, &name).and_then(look)).await?.map_err(refusal)
    }
}

fn refusal(error: DeployError) -> AgentError {
    order(&error.into())
}
