//! Turns the next queued commit into a release, and keeps the files in the store that releases need.

use super::checkout;
use super::server_build::{FailedBuild, ServerBuildError};
use crate::client::FileError;
use crate::client::pipe::blocking;
use crate::client::sites;
use crate::context::{Context, PrepareError, Task};
use crate::decide::{Build, SourceError, decode, pulled};
use regrow_api::AgentError;
use regrow_app_planner::{AppError, Deploy, Reason, ReleaseError, ReleaseInputs, Request, next_to_build};
use regrow_database_planner as database;
use regrow_model::app::{CommitInfo, Release, SettingsChange, Tree};
use regrow_model::limits::SPEC_BYTES_MAX;
use regrow_model::{Digest, Key, Name, format};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Why a commit has no release.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum BuildError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Release(#[from] ReleaseError),
    #[error(transparent)]
    Files(#[from] FileError),
    #[error("node/{node}: {error}")]
    OnNode { node: Name, error: Box<BuildError> },
    #[error("{error}\n`regrow deploy retry {app}` tries again when the image is there")]
    NoImage { app: Name, error: AgentError },
    #[error("database {name}: {error}")]
    Database { name: Name, error: PrepareError },
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
    #[error(transparent)]
    OnServer(#[from] FailedBuild),
    #[error("{error}")]
    Git { error: Box<dyn std::error::Error + Send + Sync>, is_retryable: bool },
}

/// Reads the commits of one kind of source.
pub trait CommitReader: Send + Sync {
    /// Reads and checks a commit, and puts its files where the nodes find them.
    fn publish(
        &self,
        deploy: Deploy<'_>,
        commit: &CommitInfo,
        inputs: ReleaseInputs,
    ) -> impl Future<Output = Result<Build, BuildError>> + Send;
}

impl BuildError {
    /// Whether the mirror or the store has failed. Any other error becomes the commit's verdict.
    pub fn is_retryable(&self) -> bool {
        match self {
            BuildError::Files(error) => error.is_retryable(),
            BuildError::Git { is_retryable, .. } => *is_retryable,
            BuildError::Agent(_) => true,
            BuildError::Database { error, .. } => matches!(error.downcast_ref(), Some(AgentError::Unavailable(_))),
            BuildError::OnServer(failed) => matches!(*failed.error, ServerBuildError::Agent(_)),
            BuildError::Source(_)
            | BuildError::Release(_)
            | BuildError::OnNode { .. }
            | BuildError::NoImage { .. }
            | BuildError::Ended(_) => false,
        }
    }

    fn on_node(self, context: &Context) -> BuildError {
        BuildError::OnNode { node: context.agent.node.clone(), error: Box::new(self) }
    }
}

/// Uploads.
impl CommitReader for Context {
    async fn publish(
        &self,
        deploy: Deploy<'_>,
        commit: &CommitInfo,
        inputs: ReleaseInputs,
    ) -> Result<Build, BuildError> {
        let upload = commit.upload.ok_or(FileError::Lost)?;
        let build = read_upload(self, inputs, upload).await;
        keep(self, deploy, build.map_err(|error| error.on_node(self))?).await
    }
}

/// The leader's task for one app.
pub async fn run(mut task: Task, reader: Arc<impl CommitReader>) -> Option<()> {
    let mut kept = None;
    loop {
        let snapshot = task.next().await?;
        let view = &snapshot.view;
        let Ok(deploy) = Deploy::of(view, &task.name) else { continue };
        if !format::is_current(view) {
            continue;
        }
        let trees: BTreeSet<_> = deploy.releases().flat_map(|(_, release)| release.trees()).collect();
        if deploy.wanted.source.is_git() && kept.as_ref() != Some(&trees) {
            let revision = view.revision_of(&Key::App(task.name.clone()));
            let stored = trees.iter().copied().filter(|tree| !deploy.is_shipped(*tree)).collect();
            match task.context.files(&task.name).keep_only(&stored, revision).await {
                Ok(is_done) => kept = is_done.then_some(trees),
                Err(error) => task.wait_after(&error.to_string()).await,
            }
        }
        let Some(commit) = next_to_build(deploy.state).and_then(|id| deploy.state.commit(id)) else { continue };
        tracing::debug!("deploy/{}: making the release of {}", deploy.name, commit.info.id);
        let result = match publish(&task.context, &*reader, deploy, &commit.info).await {
            Err(error) if error.is_retryable() => {
                task.wait_after(&error.to_string()).await;
                continue;
            }
            result => result.map(Box::new).map_err(Reason::from),
        };
        let requests = match &result {
            Ok(release) => sites::working_requests(&task.context.agent, deploy.name, release).await,
            Err(_) => BTreeMap::new(),
        };
        let base = deploy.state.current.as_ref().map(|current| current.release);
        task.submit(Request::Built {
            settings: deploy.wanted.cause.clone(),
            base,
            commit: commit.info.id.clone(),
            result,
            requests,
        })
        .await;
    }
}

/// Fetches, reads and checks an upload.
pub(crate) async fn read_upload(context: &Context, inputs: ReleaseInputs, id: Digest) -> Result<Build, BuildError> {
    let tree = context.fetch_tree(&inputs.app, id).await?;
    read_tree(context, inputs, tree).await
}

/// Reads and checks a tree whose files are on this node.
pub async fn read_tree(context: &Context, inputs: ReleaseInputs, tree: Tree) -> Result<Build, BuildError> {
    let blobs = context.blobs(&inputs.app);
    let specs = context.specs.clone();
    let read = move |_: &str, content| decode(&blobs.read(content, SPEC_BYTES_MAX)?);
    Ok(tokio::task::spawn_blocking(move || Build::of_tree(inputs, &specs, tree, &read)).await??)
}

/// The inputs of an app's next release.
async fn inputs(
    context: &Context,
    app: Name,
    change: Option<Box<SettingsChange>>,
) -> Result<ReleaseInputs, BuildError> {
    let inputs = context.agent.report(move |snapshot| Deploy::of(&snapshot.view, &app)?.inputs(change.as_deref()));
    Ok(inputs.await?.map_err(ReleaseError::from)?)
}

/// Builds the release of a commit, and puts its files where the nodes find them.
async fn publish(
    context: &Context,
    reader: &impl CommitReader,
    deploy: Deploy<'_>,
    commit: &CommitInfo,
) -> Result<Release, BuildError> {
    let release = match commit.amendment().cloned() {
        Some(change) => {
            let name = deploy.name.clone();
            context.agent.report(move |snapshot| Deploy::of(&snapshot.view, &name)?.amended(&change)).await??
        }
        None => publish_files(context, reader, deploy, commit).await?,
    };
    prepare_databases(context, deploy, release).await
}

/// Completes the databases of a release, which may be new or need other programs.
async fn prepare_databases(context: &Context, deploy: Deploy<'_>, release: Release) -> Result<Release, BuildError> {
    if release.settings.databases.is_empty() {
        return Ok(release);
    }
    let lost = lost_trees(context, deploy).await;
    let mut release = database::detach(&release).into_owned();
    for (name, database) in &mut release.settings.databases {
        database.runtime.take_if(|tree| lost.contains(tree));
        let prepared = context.databases.prepare(context, *deploy, database).await;
        prepared.map_err(|error| BuildError::Database { name: name.clone(), error })?;
    }
    let app = deploy.name.clone();
    let attached = context.agent.report(move |snapshot| -> Result<Release, AppError> {
        database::attach(*Deploy::of(&snapshot.view, &app)?, &mut release)?;
        Ok(release)
    });
    Ok(attached.await?.map_err(ReleaseError::from)?)
}

async fn publish_files(
    context: &Context,
    reader: &impl CommitReader,
    deploy: Deploy<'_>,
    commit: &CommitInfo,
) -> Result<Release, BuildError> {
    let inputs = inputs(context, deploy.name.clone(), commit.change.clone()).await?;
    let mut build = reader.publish(deploy, commit, inputs).await?;
    build.lost_trees = lost_trees(context, deploy).await;
    // The password for a registry may be among the files.
    let has_registry = build.resolved.spec.groups.values().any(|group| group.registry.is_some());
    if has_registry && uses_own_tree(context, deploy.name, &build).await? {
        checkout::install(context, deploy, build.tree_id()).await?;
    }
    let name = deploy.name.clone();
    let no_image = |error| BuildError::NoImage { app: name.clone(), error };
    if commit.change.as_ref().is_some_and(|change| change.pulls_images) {
        build.pulled_groups = build.resolved.spec.groups.keys().cloned().collect();
    }
    // Under their names in the spec, these images would be looked up again.
    for (name, group) in build.resolved.spec.groups.iter_mut().filter(|(name, _)| !build.pulled_groups.contains(*name))
    {
        pulled::keep(name, group, deploy.current());
    }
    context.agent.docker().pin_newest(&mut build.resolved, &build.pulled_groups).await.map_err(no_image)?;
    context.agent.docker().pin(&mut build.resolved).await.map_err(no_image)?;
    release_of(context, name, build).await
}

/// The shipped trees of the current release that this node neither has nor gets from another one.
async fn lost_trees(context: &Context, deploy: Deploy<'_>) -> BTreeSet<Digest> {
    let shipped: BTreeSet<Digest> = deploy.current().trees().filter(|tree| deploy.is_shipped(*tree)).collect();
    let searches = shipped.into_iter().map(|tree| async move {
        let folder = deploy.wanted.tree_folder(tree);
        if blocking(move || std::fs::exists(folder)).await.unwrap_or(true) {
            return None;
        }
        let why = context.fetch_tree(deploy.name, tree).await.err()?;
        tracing::debug!("deploy/{}: the objects in tree {tree} move to the new release: {why}", deploy.name);
        Some(tree)
    });
    futures_util::future::join_all(searches).await.into_iter().flatten().collect()
}

/// The tree that runs has a manifest of its own: it has links to the shared folder, and no spec.
pub async fn keep(context: &Context, deploy: Deploy<'_>, build: Build) -> Result<Build, BuildError> {
    let blobs = context.blobs(deploy.name);
    let stored = blocking(move || blobs.add_tree(&build.tree).map(|_| build));
    let stored = stored.await.map_err(|error| FileError::Keep { folder: context.uploads.clone(), error });
    stored.map_err(|error| BuildError::from(error).on_node(context))
}

/// Whether any object of the next release would run in the tree of this build.
pub async fn uses_own_tree(context: &Context, app: &Name, build: &Build) -> Result<bool, BuildError> {
    let release = release_of(context, app.clone(), build.clone()).await?;
    Ok(release.trees().any(|tree| tree == build.tree_id()))
}

/// With the whole view, because the snapshot of a task has neither nodes nor databases.
async fn release_of(context: &Context, app: Name, build: Build) -> Result<Release, BuildError> {
    let release = context.agent.report(move |snapshot| build.release(Deploy::of(&snapshot.view, &app)?));
    Ok(release.await??)
}
