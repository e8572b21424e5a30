//! Turns the next queued commit into a release, and keeps the files in the store that releases need.

use super::checkout;
use crate::api::apps::running;
use crate::client::blobs::Blobs;
use crate::client::pipe::blocking;
use crate::client::{Mirror, ReadError};
use crate::context::{Context, Task};
use crate::decide::Build;
use crate::decide::manifest::Manifest;
use crate::file_store::FileError;
use regrow_control::features::deploy::{Deploy, Request, next_to_build};
use regrow_model::deploy::{CommitFile, CommitFiles, CommitId, Release, Tree};
use regrow_model::limits::SPEC_BYTES_MAX;
use regrow_model::{Digest, Key, Name, View, desired};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// Why a commit has no release.
pub(crate) enum BuildError {
    /// It gets this as its verdict.
    Refused(String),
    /// The mirror or the store has failed. Retryable.
    Unavailable(String),
}

impl From<String> for BuildError {
    fn from(why: String) -> BuildError {
        BuildError::Refused(why)
    }
}

impl From<FileError> for BuildError {
    fn from(error: FileError) -> BuildError {
        let kind = if error.is_retryable() { BuildError::Unavailable } else { BuildError::Refused };
        kind(error.to_string())
    }
}

pub(crate) async fn run(mut task: Task) -> Option<()> {
    let mut kept = None;
    loop {
        let snapshot = task.next().await?;
        let view = &snapshot.view;
        let Ok(deploy) = Deploy::of(view, &task.name) else { continue };
        let trees: BTreeSet<_> = deploy.releases().flat_map(|(_, release)| release.trees()).collect();
        if deploy.wanted.source.is_git() && kept.as_ref() != Some(&trees) {
            let revision = view.revision_of(&Key::Deploy(task.name.clone()));
            let stored = trees.iter().copied().filter(|tree| !deploy.is_shipped(*tree)).collect();
            match task.context.files(&task.name).keep_only(&stored, revision).await {
                Ok(is_done) => kept = is_done.then_some(trees),
                Err(error) => task.wait_after(&error.to_string()).await,
            }
        }
        let Some(commit) = next_to_build(deploy.state) else { continue };
        let result = match publish(&task.context, deploy, commit).await {
            Ok(release) => Ok(release),
            Err(BuildError::Refused(why)) => Err(why),
            Err(BuildError::Unavailable(why)) => {
                task.wait_after(&why).await;
                continue;
            }
        };
        let base = deploy.state.current.as_ref().map(|current| current.release);
        task.submit(Request::Built { settings: deploy.wanted.cause.clone(), base, commit: commit.clone(), result })
            .await;
    }
}

/// Reads and checks a commit that was fetched.
pub(crate) async fn read(
    context: &Context,
    cluster: &Name,
    deploy: Deploy<'_>,
    commit: &CommitId,
) -> Result<(Build, CommitFiles), BuildError> {
    let (mirror, wanted, cluster) = (verified(context, deploy, commit).await?, deploy.wanted.clone(), cluster.clone());
    let files =
        mirror.files(commit, &wanted.spec.spec_location().0).await.map_err(|it| unreadable(&mirror, deploy, it))?;
    let reading = tokio::task::spawn_blocking(move || Ok((Build::read(&cluster, &wanted, &files, decode)?, files)));
    reading.await.map_err(|error| error.to_string())?
}

/// Fetches, reads and checks an upload.
pub(crate) async fn read_upload(
    context: &Context,
    view: &View,
    app: &Name,
    wanted: desired::Deploy,
    id: Digest,
) -> Result<Build, String> {
    read_tree(context.fetch_tree(app, id).await?, context.blobs(app), view, wanted).await
}

async fn read_tree(tree: Tree, blobs: Blobs, view: &View, wanted: desired::Deploy) -> Result<Build, String> {
    let cluster = view.cluster.as_ref().map(|cluster| cluster.name.clone());
    let read = move |_: &str, content| decode(&blobs.read(content, SPEC_BYTES_MAX).map_err(|error| error.to_string())?);
    let reading = tokio::task::spawn_blocking(move || Build::of_tree(cluster.as_ref(), &wanted, tree, &read));
    reading.await.map_err(|error| error.to_string())?
}

/// The mirror, if it has the commit and the commit has the signature that the deploy asks for.
async fn verified(context: &Context, deploy: Deploy<'_>, commit: &CommitId) -> Result<Arc<Mirror>, BuildError> {
    let mirror = context.mirror(deploy.name);
    if !mirror.has(commit).await {
        return Err(BuildError::Unavailable(format!("this node has not fetched commit {commit}")));
    }
    if let Some(signers) = &deploy.wanted.spec.verify {
        mirror.verify(commit, signers, Path::new(&deploy.wanted.root)).await?;
    }
    Ok(mirror)
}

fn unreadable(mirror: &Mirror, deploy: Deploy<'_>, error: ReadError) -> BuildError {
    match error {
        ReadError::Refused(why) => BuildError::Refused(why),
        ReadError::Mirror(why) => {
            tracing::warn!("the mirror of deploy/{} is damaged, and will be fetched again: {why}", deploy.name);
            mirror.clear();
            BuildError::Unavailable(why)
        }
    }
}

/// Builds the release of a commit, and puts its files where the nodes find them.
async fn publish(context: &Context, deploy: Deploy<'_>, commit: &CommitId) -> Result<Release, BuildError> {
    let mut build = match deploy.state.commit(commit).and_then(|commit| commit.info.upload) {
        Some(upload) => publish_upload(context, deploy, upload).await?,
        None if deploy.wanted.spec.build => publish_built(context, deploy, commit).await?,
        None => publish_commit(context, deploy, commit).await?,
    };
    build.lost_trees = lost_trees(context, deploy).await;
    // The password for a registry may be among the files.
    if build.resolved.spec.groups.values().any(|group| group.registry.is_some()) && uses_own_tree(&build, deploy)? {
        checkout::install(context, deploy, build.tree_id()).await?;
    }
    let name = deploy.name.clone();
    let no_image = |error| format!("{error}\n`regrow deploy retry {name}` tries again when the image is there");
    context.agent.docker().pin(&mut build.resolved).await.map_err(no_image)?;
    let release =
        context.agent.report(move |it| build.release(Deploy::of(&it.view, &name).map_err(|error| error.to_string())?));
    Ok(release.await.map_err(|error| BuildError::Unavailable(error.to_string()))??)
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

async fn publish_commit(context: &Context, deploy: Deploy<'_>, commit: &CommitId) -> Result<Build, BuildError> {
    let cluster =
        deploy.view.cluster.as_ref().ok_or_else(|| BuildError::Unavailable("the cluster has no spec".to_owned()))?;
    let (build, files) = read(context, &cluster.name, deploy, commit).await?;
    let contents = files.into_values().filter_map(|file| match file {
        CommitFile::File { content, .. } => Some(content),
        CommitFile::Link(_) => None,
    });
    if uses_own_tree(&build, deploy)? {
        context.files(deploy.name).put(&build.tree, contents.collect()).await?;
    }
    Ok(build)
}

async fn publish_built(context: &Context, deploy: Deploy<'_>, commit: &CommitId) -> Result<Build, BuildError> {
    let (mirror, blobs) = (verified(context, deploy, commit).await?, context.blobs(deploy.name));
    let (name, this_node) = (deploy.name.clone(), context.agent.node.clone());
    let running = context.agent.report(move |it| running(&it.view, &name, this_node)).await;
    let node = running.map_err(|error| BuildError::Unavailable(error.to_string()))?.settings.node;
    let folder = if deploy.wanted.preview_of.is_some() { &context.preview_builds } else { &context.builds };
    let tree = folder.build((&mirror, commit), deploy, node.as_ref(), blobs.clone()).await;
    let tree = tree.map_err(|error| unreadable(&mirror, deploy, error))?;
    Ok(keep(context, deploy, read_tree(tree, blobs, deploy.view, deploy.wanted.clone()).await?).await?)
}

async fn publish_upload(context: &Context, deploy: Deploy<'_>, upload: Digest) -> Result<Build, String> {
    let build = read_upload(context, deploy.view, deploy.name, deploy.wanted.clone(), upload).await;
    keep(context, deploy, build.map_err(|why| format!("node/{}: {why}", context.agent.node))?).await
}

/// The tree that runs has a manifest of its own: it has links to the shared folder, and no spec.
async fn keep(context: &Context, deploy: Deploy<'_>, build: Build) -> Result<Build, String> {
    let blobs = context.blobs(deploy.name);
    let stored = blocking(move || {
        blobs.keep(build.tree_id())?;
        Manifest::of(&build.tree).blobs.iter().try_for_each(|(blob, json)| blobs.add(*blob, json)).map(|()| build)
    });
    stored.await.map_err(|error| format!("node/{}: cannot keep its files: {error}", context.agent.node))
}

fn uses_own_tree(build: &Build, deploy: Deploy<'_>) -> Result<bool, String> {
    Ok(build.release(deploy)?.trees().any(|tree| tree == build.tree_id()))
}

fn decode(bytes: &[u8]) -> Result<String, String> {
    regrow_text::decode_exact(bytes.to_vec()).map_err(|error| error.to_string())
}
