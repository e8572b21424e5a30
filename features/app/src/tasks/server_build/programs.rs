//! Installs programs that are not an app's own, such as those of its database, as a tree that has only a runtime.

use super::ServerBuildError;
use super::log::BuildLog;
use super::packages::{installer_steps, prefix_in, prepare};
use crate::client::layers::StoredLayer;
use crate::client::pipe::blocking;
use crate::context::Context;
use regrow_model::app::{BuildRecord, LayerKind, Tree, TreeEntry};
use regrow_model::duration::Span;
use regrow_model::{Digest, Name};
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

pub use super::packages::INSTALLER;

const TIME_MAX: Span = Span::secs(1_800);
/// The end of a failed command's output that its error shows.
const LINES_SHOWN: usize = 12;

/// The steps that fill `/runtime`. They may use `/tmp`.
pub struct Installation {
    /// The programs in messages.
    pub title: String,
    /// micromamba on this node. The commands run it as [`INSTALLER`].
    pub installer: PathBuf,
    /// Files of this node, by the names that they have in the commands' working folder.
    pub files: BTreeMap<String, PathBuf>,
    /// They run one after the other.
    pub commands: Vec<Vec<String>>,
    /// The commands may reach this mirror, also if it is on a node.
    pub mirror: Option<String>,
}

/// Adds the tree to the files of an app, and returns its id.
pub async fn install(context: &Context, app: &Name, installation: &Installation) -> Result<Digest, ServerBuildError> {
    let _files = context.builds.keep_files(app);
    let installed = tokio::time::timeout(TIME_MAX.0, run(context, app, installation)).await;
    let layer = installed.map_err(|_| failure(installation, &format!("it took more than {TIME_MAX}")))??;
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

/// Adds a tree that [`install`] has made for `owner` to the files of an app. The nodes then share one copy of its programs.
pub async fn share(context: &Context, app: &Name, owner: &Name, tree: Digest) -> Result<Digest, ServerBuildError> {
    let _files = context.builds.keep_files(app);
    let tree = context.fetch_tree(owner, tree).await?;
    let blobs = context.blobs(app);
    let owners_blobs = context.blobs(owner);
    Ok(blocking(move || blobs.add_tree_of(&owners_blobs, &tree)).await?)
}

async fn run(context: &Context, app: &Name, installation: &Installation) -> Result<StoredLayer, ServerBuildError> {
    tracing::info!("deploy/{app}: installing {}", installation.title);
    let (log, _unread) = BuildLog::channel();
    let _turn = context.builds.turn(app, &log).await;
    let folder = context.build_folder(app);
    let blobs = context.blobs(app);
    let installer = installation.installer.clone();
    let files = installation.files.clone();
    let workspace = blocking(move || {
        let workspace = prepare(folder.workspace(&Tree::default(), &blobs)?, &installer, LayerKind::Runtime)?;
        for (name, path) in files {
            let copy = workspace.source().join(name);
            fs::copy(path, &copy)?;
            fs::set_permissions(&copy, Permissions::from_mode(0o644))?;
        }
        Ok(workspace)
    });
    let workspace = workspace.await?;

    let runner = installer_steps(context, &log, app, &workspace, installation.mirror.as_deref());
    for words in &installation.commands {
        runner.run("its installer", words.clone()).await.map_err(|error| match error {
            ServerBuildError::Step { output, .. } => failure(installation, &output),
            other => other,
        })?;
    }
    let store = context.layers.clone();
    let blobs = context.blobs(app);
    Ok(blocking(move || store.add_shipped(&prefix_in(&workspace), None, &blobs)).await?)
}

fn failure(installation: &Installation, output: &str) -> ServerBuildError {
    let lines = Vec::from_iter(output.lines());
    let output = lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n");
    ServerBuildError::Programs { title: installation.title.clone(), output }
}
