//! The changes that a commit, a branch or a tag would make.

use crate::Repositories;
use crate::client::GitError;
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_app::wire::{Diff, Revision};
use regrow_app_planner::{AppError, Deploy};
use regrow_model::Name;
use regrow_model::app::{ReleaseId as CommitId, is_ref_name};
use regrow_node::clock::now;

pub(crate) async fn of_revision(
    git: &Repositories,
    name: Name,
    Revision { revision }: Revision,
) -> Result<Diff, AgentError> {
    if revision.as_deref().is_some_and(|revision| !is_ref_name(revision)) {
        return Err(AgentError::Usage("the revision must be a commit's id, a branch or a tag".to_owned()));
    }
    let view = &git.apps.snapshot().await?.view;
    let deploy = Deploy::of(view, &name).map_err(|error| order(&error.into()))?;
    if !deploy.wanted.source.is_git() {
        return Err(order(&AppError::FromFolder(name).into()));
    }
    // A build runs the commit's programs, which a reader must not be able to ask for.
    if deploy.wanted.builds_commits() {
        return Err(AgentError::Usage(format!(
            "deploy {name} builds its commits, so their changes are not known before"
        )));
    }
    let fetched = fetch(git, deploy, revision.as_deref()).await;
    let commit = fetched.map_err(|error| AgentError::Unavailable(error.to_string()))?;
    let inputs = git.apps.inspect(name.clone(), |deploy| deploy.inputs(None)).await?;
    let build = match git.read(deploy, &commit, inputs).await {
        Ok((build, _)) => build,
        Err(error) if error.is_retryable() => return Err(AgentError::Unavailable(error.to_string())),
        Err(error) => return Ok(Diff::new(commit, Err(error))),
    };
    let diff = git.apps.inspect(name, move |deploy| {
        let differences = build.release(deploy).and_then(|release| deploy.preview_new(&release, now()));
        Ok(Diff::new(commit, differences))
    });
    diff.await
}

async fn fetch(git: &Repositories, deploy: Deploy<'_>, revision: Option<&str>) -> Result<CommitId, GitError> {
    let mirror = git.mirror(deploy.name);
    let remote = git.remote(deploy.wanted).await?;
    let Some(revision) = revision else { return mirror.fetch_branch(&remote).await };
    match deploy.find(revision).map(|known| &known.info.id) {
        Ok(id) if mirror.has(id).await => Ok(id.clone()),
        Ok(id) => mirror.fetch_other(&remote, id.as_str()).await,
        Err(_) => mirror.fetch_other(&remote, revision).await,
    }
}
