//! Installs programs that are not an app's own, such as those of its database, as a tree that has only a runtime.

use super::ServerBuildError;
use super::log::BuildLog;
use super::packages::{INSTALLER, installer_steps, prefix_in, prepare};
use crate::client::layers::StoredLayer;
use crate::client::pipe::blocking;
use crate::context::Context;
use regrow_build::conda::{Channel, CondaError};
use regrow_model::app::{BuildRecord, LayerKind, Tree, TreeEntry};
use regrow_model::duration::Span;
use regrow_model::{Digest, Name};
use serde::Serialize;

const TIME_MAX: Span = Span::secs(1_800);
/// The end of a failed script's output that its error shows.
const LINES_SHOWN: usize = 12;

/// The steps that fill `/runtime`. They may use `/tmp`.
#[derive(Serialize)]
pub struct Recipe {
    /// The programs in messages.
    pub title: String,
    /// In the order of their installation.
    pub environments: Vec<CondaEnvironment>,
    /// A script for `sh` that runs last. Its argument is the URL of the cluster's mirror, or empty.
    pub script: &'static str,
}

/// Packages of conda-forge in one folder.
#[derive(Serialize)]
pub struct CondaEnvironment {
    /// The folder.
    pub prefix: String,
    /// Each as `NAME VERSIONS`.
    pub packages: Vec<String>,
}

/// Whether an earlier result of the same recipe on this node will do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// It will.
    Any,
    /// The channel may have newer packages.
    Newest,
}

/// Adds the tree to the files of an app, and returns its id.
pub async fn install(
    context: &Context,
    app: &Name,
    recipe: &Recipe,
    freshness: Freshness,
) -> Result<Digest, ServerBuildError> {
    let _files = context.builds.keep_files(app);
    let key = Digest::of_json(&(regrow_node::architecture(), recipe));
    let store = context.layers.clone();
    let blobs = context.blobs(app);
    let known = blocking(move || Ok(store.find(key, &blobs))).await?;
    let layer = match known.filter(|_| freshness == Freshness::Any) {
        Some(layer) => layer,
        None => {
            let installed = tokio::time::timeout(TIME_MAX.0, follow(context, app, recipe, key)).await;
            installed.map_err(|_| failure(recipe, CondaError::Installer(format!("it took more than {TIME_MAX}"))))??
        }
    };
    let blobs = context.blobs(app);
    let tree = blocking(move || {
        let record = serde_json::to_vec(&BuildRecord::default())?;
        let record_id = Digest::of([record.as_slice()]);
        blobs.add(record_id, &record)?;
        let archive = layer.archive.expect("a runtime is shipped");
        let files = [
            (BuildRecord::FILE.to_owned(), record_id),
            (LayerKind::Runtime.path(&regrow_node::architecture()), archive),
        ];
        let entries = files.map(|(path, content)| (path, TreeEntry::File { content, executable: false }));
        blobs.add_tree(&Tree { entries: entries.into(), ..Tree::default() })
    });
    Ok(tree.await?)
}

async fn follow(context: &Context, app: &Name, recipe: &Recipe, key: Digest) -> Result<StoredLayer, ServerBuildError> {
    tracing::info!("deploy/{app}: installing {}", recipe.title);
    let mirror =
        context.agent.inspect(|reconciler| reconciler.view().cluster.as_ref()?.runtimes.mirror.clone()).await?;
    let channel = Channel::new(mirror.as_deref());
    channel.check_reachable().await.map_err(|error| failure(recipe, error))?;
    let source = channel.clone();
    let downloads = context.layers.0.clone();
    let installer = blocking(move || Ok(source.fetch_installer(&downloads))).await?;
    let installer = installer.map_err(|error| failure(recipe, error))?;

    let (log, _unread) = BuildLog::channel();
    let _turn = context.builds.turn(app, &log).await;
    let folder = context.build_folder(app);
    let blobs = context.blobs(app);
    let workspace =
        blocking(move || prepare(folder.workspace(&Tree::default(), &blobs)?, &installer, LayerKind::Runtime)).await?;
    let runner = installer_steps(context, &log, app, &workspace, mirror.as_deref());
    for CondaEnvironment { prefix, packages } in &recipe.environments {
        let words = channel.install_command(INSTALLER, prefix, packages).ok_or(ServerBuildError::BadPlan)?;
        runner.run("micromamba install", words).await.map_err(|error| match error {
            ServerBuildError::Step { output, .. } => failure(recipe, CondaError::of_output(&output)),
            other => other,
        })?;
    }
    let words = ["sh", "-c", recipe.script, "sh", mirror.as_deref().unwrap_or_default()].map(str::to_owned);
    runner.run("sh", words.into()).await.map_err(|error| match error {
        ServerBuildError::Step { output, .. } => {
            ServerBuildError::Programs { title: recipe.title.clone(), output: last_lines(&output) }
        }
        other => other,
    })?;

    let store = context.layers.clone();
    let blobs = context.blobs(app);
    let layer = blocking(move || {
        let layer = store.add_shipped(&prefix_in(&workspace), None, &blobs)?;
        store.remember(key, layer).map(|()| layer)
    });
    Ok(layer.await?)
}

fn failure(recipe: &Recipe, error: CondaError) -> ServerBuildError {
    ServerBuildError::Packages { packages: recipe.title.clone(), error }
}

fn last_lines(output: &str) -> String {
    let lines = Vec::from_iter(output.lines());
    lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n")
}
