//! The backend of `/api/deploys`.

use super::context::Context;
use crate::api::{Diff, Revision};
use crate::tasks::builder::{self, BuildError};
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_control::features::deploy::{Deploy, DeployDetails, DeployError};
use regrow_model::Name;
use regrow_model::deploy::{CommitId, is_ref_name};
use regrow_node::clock::now;
use regrow_text::Secret;

impl Context {
    /// All of them.
    pub(crate) async fn list(&self) -> Result<Vec<DeployDetails>, AgentError> {
        self.agent.report(|it| Deploy::all(&it.view).map(|deploy| deploy.details(now())).collect()).await
    }

    /// Previews the deploy of a revision. Default: the head of the branch. `Unavailable`: it cannot be fetched.
    pub(crate) async fn diff(&self, name: Name, Revision { revision }: Revision) -> Result<Diff, AgentError> {
        if revision.as_deref().is_some_and(|revision| !is_ref_name(revision)) {
            return Err(AgentError::Usage("the revision must be a commit's id, a branch or a tag".to_owned()));
        }
        let view = &self.snapshot().await?.view;
        if view.deploys.get(&name).is_some_and(|deploy| !deploy.source.is_git()) {
            return Err(refusal(DeployError::FromFolder(name)));
        }
        let (Ok(deploy), Some(cluster)) = (Deploy::of(view, &name), &view.cluster) else {
            return Err(refusal(DeployError::NotFound(name)));
        };
        // A build runs the commit's programs, which a reader must not be able to ask for.
        if deploy.wanted.spec.build {
            return Err(AgentError::Usage(format!(
                "deploy {name} builds its commits, so their changes are not known before"
            )));
        }
        let commit = self.fetch(deploy, revision.as_deref()).await.map_err(AgentError::Unavailable)?;
        let result = match builder::read(self, &cluster.name, deploy, &commit).await {
            Ok((build, _)) => {
                self.inspect(name, move |deploy| {
                    Ok(build.release(deploy).and_then(|it| deploy.preview_new(&it, now())))
                })
                .await?
            }
            Err(BuildError::Refused(why)) => Err(why),
            Err(BuildError::Unavailable(why)) => return Err(AgentError::Unavailable(why)),
        };
        Ok(Diff::new(commit, result))
    }

    /// Previews the changes of a rollback.
    pub(crate) async fn plan_back(&self, name: Name, Revision { revision }: Revision) -> Result<Diff, AgentError> {
        self.inspect(name, move |deploy| {
            let target = deploy.back_to(revision.as_deref())?;
            let release = deploy.release(target.release).ok_or_else(|| "its release is not in the store".to_owned());
            Ok(Diff::new(target.commit, release.and_then(|release| deploy.preview(release, now()))))
        })
        .await
    }

    /// The secret of a deploy's webhook; `None` if it has none, or does not exist.
    pub(crate) async fn webhook(&self, name: Name) -> Result<Option<Secret>, AgentError> {
        let snapshot = self.snapshot().await?;
        let Some(wanted) = snapshot.view.deploys.get(&name) else { return Ok(None) };
        let secret = self.secret(wanted, "webhook", wanted.spec.webhook.as_ref()).await;
        Ok(secret.inspect_err(|why| tracing::warn!("deploy/{name}: {why}")).unwrap_or_default().map(Secret::trimmed))
    }
}

impl Context {
    /// Computes something from a deploy in the whole view.
    async fn inspect<T: Send + 'static>(
        &self,
        name: Name,
        look: impl FnOnce(Deploy<'_>) -> Result<T, DeployError> + Send + 'static,
    ) -> Result<T, AgentError> {
        self.agent.dry_run(move |it| Deploy::of(&it.view, &name).and_then(look)).await?.map_err(refusal)
    }

    async fn fetch(&self, deploy: Deploy<'_>, revision: Option<&str>) -> Result<CommitId, String> {
        let (mirror, remote) = (self.mirror(deploy.name), self.remote(deploy.wanted).await?);
        let Some(revision) = revision else { return mirror.fetch_branch(&remote).await };
        match deploy.find(revision).map(|known| &known.info.id) {
            Ok(id) if mirror.has(id).await => Ok(id.clone()),
            Ok(id) => mirror.fetch_other(&remote, id.as_str()).await,
            Err(_) => mirror.fetch_other(&remote, revision).await,
        }
    }
}

fn refusal(error: DeployError) -> AgentError {
    order(&error.into())
}
