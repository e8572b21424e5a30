//! Reads or builds a commit that was fetched.

use crate::Repositories;
use crate::client::{GitError, Mirror};
use regrow_app::api::apps::running;
use regrow_app::decide::Build;
use regrow_app::decide::default_spec::Settings;
use regrow_app::tasks::builder::{self, BuildError, CommitReader};
use regrow_app::tasks::server_build;
use regrow_app_planner::{Deploy, ReleaseInputs};
use regrow_model::app::{CommitFile, CommitFiles, CommitInfo, ReleaseId as CommitId};
use std::path::Path;
use std::sync::Arc;

impl CommitReader for Repositories {
    async fn publish(
        &self,
        deploy: Deploy<'_>,
        commit: &CommitInfo,
        inputs: ReleaseInputs,
    ) -> Result<Build, BuildError> {
        if deploy.wanted.builds_commits() {
            return self.build(deploy, &commit.id, inputs).await;
        }
        let (build, files) = self.read(deploy, &commit.id, inputs).await?;
        let contents = files.into_values().filter_map(|file| match file {
            CommitFile::File { content, .. } => Some(content),
            CommitFile::Link(_) => None,
        });
        if builder::uses_own_tree(&self.apps, deploy.name, &build).await? {
            self.apps.files(deploy.name).put(&build.tree, contents.collect()).await?;
        }
        Ok(build)
    }
}

impl Repositories {
    /// Reads and checks a commit, and runs none of its programs.
    pub(crate) async fn read(
        &self,
        deploy: Deploy<'_>,
        commit: &CommitId,
        inputs: ReleaseInputs,
    ) -> Result<(Build, CommitFiles), BuildError> {
        inputs.cluster.as_ref().ok_or(GitError::NoCluster)?;
        let mirror = self.verified(deploy, commit).await?;
        let (folder, _) = deploy.wanted.spec_location();
        let files = mirror.files(commit, &folder).await.inspect_err(|error| repair(&mirror, deploy, error))?;
        tokio::task::spawn_blocking(move || Ok((Build::read(inputs, &files)?, files))).await?
    }

    async fn build(&self, deploy: Deploy<'_>, commit: &CommitId, inputs: ReleaseInputs) -> Result<Build, BuildError> {
        let mirror = self.verified(deploy, commit).await?;
        let blobs = self.apps.blobs(deploy.name);
        let name = deploy.name.clone();
        let this_node = self.apps.agent.node.clone();
        let app = self.apps.agent.report(move |snapshot| running(&snapshot.view, &name, this_node)).await?;
        let folder = if deploy.wanted.preview_of.is_some() { &self.preview_builds } else { &self.builds };
        // Sizes and domains come from the commit and from the cluster's spec.
        let Settings { node, is_released, data, volumes, has_database_url, .. } = app.settings;
        let Settings { sandbox, rootless_user, builds_locally, skips_compose_override, .. } = app.settings;
        let settings = Settings {
            node,
            is_released,
            data,
            volumes,
            has_database_url,
            sandbox,
            rootless_user,
            builds_locally,
            skips_compose_override,
            ..Settings::default()
        };
        let tree = folder.build((&mirror, commit), deploy, &settings, &inputs, blobs).await;
        let tree = tree.inspect_err(|error| repair(&mirror, deploy, error))?;
        let tree = server_build::of_commit(&self.apps, &inputs, commit, tree).await?;
        let build = builder::read_tree(&self.apps, inputs, tree).await?;
        builder::keep(&self.apps, deploy, build).await
    }

    /// The mirror, if it has the commit and the commit has the signature that the app asks for.
    async fn verified(&self, deploy: Deploy<'_>, commit: &CommitId) -> Result<Arc<Mirror>, GitError> {
        let mirror = self.mirror(deploy.name);
        if !mirror.has(commit).await {
            return Err(GitError::NotFetched(commit.clone()));
        }
        if let Some(signers) = deploy.wanted.git().and_then(|spec| spec.verify.as_ref()) {
            mirror.verify(commit, signers, Path::new(&deploy.wanted.root)).await?;
        }
        Ok(mirror)
    }
}

fn repair(mirror: &Mirror, deploy: Deploy<'_>, error: &GitError) {
    if let GitError::Damaged(why) = error {
        tracing::warn!("the mirror of deploy/{} is damaged, and will be fetched again: {why}", deploy.name);
        mirror.clear();
    }
}
