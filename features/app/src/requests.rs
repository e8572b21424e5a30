//! The backend of `/api/deploys`.

use super::context::Context;
use crate::wire::{Diff, Revision};
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_app_planner::{AppError, Deploy, DeployDetails, variables};
use regrow_model::Name;
use regrow_model::app::{App, Release};
use regrow_node::clock::now;

impl Context {
    /// The details of all apps.
    pub(crate) async fn list(&self) -> Result<Vec<DeployDetails>, AgentError> {
        self.agent.report(|snapshot| Deploy::all(&snapshot.view).map(|deploy| deploy.details(now())).collect()).await
    }

    /// The details of the app with this name, or with this first name.
    pub(crate) async fn details(&self, name: Name) -> Result<DeployDetails, AgentError> {
        let found = self.agent.report(move |snapshot| {
            App::named(&snapshot.view, &name).map(|app| Deploy(app).details(now())).ok_or(AppError::NotFound(name))
        });
        found.await?.map_err(refusal)
    }

    /// Previews the changes of a rollback.
    pub(crate) async fn plan_back(&self, name: Name, Revision { revision }: Revision) -> Result<Diff, AgentError> {
        self.inspect(name, move |deploy| {
            let target = deploy.back_to(revision.as_deref())?;
            let of_release = Release::variables;
            let earlier = deploy.release(target.release).map(of_release).unwrap_or_default();
            let variables = variables::changed(&of_release(deploy.applied()), &earlier);
            Ok(Diff { variables, ..Diff::new(target.commit.clone(), deploy.preview_return(&target, now())) })
        })
        .await
    }

    /// Computes something from a deploy in the whole view.
    pub async fn inspect<T: Send + 'static>(
        &self,
        name: Name,
        look: impl FnOnce(Deploy<'_>) -> Result<T, AppError> + Send + 'static,
    ) -> Result<T, AgentError> {
        self.agent.dry_run(move |snapshot| Deploy::of(&snapshot.view, &name).and_then(look)).await?.map_err(refusal)
    }
}

pub(crate) fn refusal(error: AppError) -> AgentError {
    order(&error.into())
}
