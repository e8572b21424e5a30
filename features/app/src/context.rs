//! The shared context of the deploy tasks.

use super::file_store::FileStore;
use crate::client::blobs::Blobs;
use crate::client::edit_watcher::EditWatcher;
use crate::client::folder_list::FolderList;
use crate::client::layers::LayerStore;
use crate::decide::SpecCache;
use crate::tasks::server_build::queue::BuildQueue;
use crate::tasks::server_build::workspace::BuildFolder;
use futures_util::future::BoxFuture;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app_planner::Request;
use regrow_control::reconcile::{Command, Reconciler};
use regrow_model::app::{App, WantedApp};
use regrow_model::database::AppDatabase;
use regrow_model::{Name, View, spec};
use regrow_text::Secret;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The wait after the store has failed.
const STORE_RETRY: Duration = Duration::from_secs(2);

/// Shared by all apps of an agent.
pub struct Context {
    /// The agent that runs the tasks.
    pub agent: Agent,
    /// The folder with a mirror for each app from git.
    pub mirrors: PathBuf,
    /// The folder with the [`Blobs`] of each app.
    pub(super) uploads: PathBuf,
    pub(super) edit_watcher: EditWatcher,
    pub(super) specs: SpecCache,
    pub(super) layers: LayerStore,
    pub(super) builds: BuildQueue,
    /// The folder with the [`BuildFolder`] of each app.
    pub(super) build_folders: PathBuf,
    pub(super) databases: Box<dyn DatabaseProvider>,
}

/// The part of databases that another feature provides.
pub trait DatabaseProvider: Send + Sync {
    /// Gives a database of an app's next release its record, its secrets, its ports and its programs.
    fn prepare<'a>(
        &'a self,
        context: &'a Context,
        app: App<'a>,
        database: &'a mut AppDatabase,
    ) -> BoxFuture<'a, Result<(), PrepareError>>;
}

/// Why a database is not ready for its release.
pub type PrepareError = Box<dyn std::error::Error + Send + Sync>;

/// A secret of an app's settings cannot be read. The message names its key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UnreadableSecret(String);

/// The records of deploys at one revision.
pub struct Snapshot {
    /// Of the checkouts it has only this node's.
    pub view: View,
    /// This node.
    pub node: Name,
    pub(super) leads: bool,
}

/// One task of one deploy.
#[derive(Clone)]
pub struct Task {
    /// The context of all apps.
    pub context: Arc<Context>,
    /// The app.
    pub name: Name,
    snapshots: watch::Receiver<Arc<Snapshot>>,
}

impl Context {
    /// The context of an agent.
    pub fn new(agent: &Agent, databases: Box<dyn DatabaseProvider>) -> Arc<Context> {
        let data = std::path::absolute(&agent.data).unwrap_or_else(|_| agent.data.clone());
        Arc::new(Context {
            agent: agent.clone(),
            mirrors: agent.data.join("git"),
            uploads: agent.data.join("uploads"),
            edit_watcher: EditWatcher::default(),
            specs: SpecCache::default(),
            layers: LayerStore(data.join("layers")),
            builds: BuildQueue::default(),
            build_folders: data.join("app-builds"),
            databases,
        })
    }

    /// The records of all apps now.
    pub async fn snapshot(&self) -> Result<Arc<Snapshot>, AgentError> {
        self.agent.inspect(Snapshot::of).await.map(Arc::new)
    }

    pub(super) fn folder_list(&self) -> FolderList {
        FolderList(self.agent.data.join("deploy-folders"))
    }

    pub(super) fn build_folder(&self, app: &Name) -> BuildFolder {
        BuildFolder(self.build_folders.join(app.as_str()))
    }

    /// The uploaded files of an app.
    pub fn blobs(&self, app: &Name) -> Blobs {
        Blobs { folder: self.uploads.join(app.as_str()) }
    }

    /// Also those of apps that were removed, or never deployed. Blocks.
    pub(super) fn all_blobs(&self) -> impl Iterator<Item = Blobs> {
        std::fs::read_dir(&self.uploads).into_iter().flatten().flatten().map(|entry| Blobs { folder: entry.path() })
    }

    /// The folder of a new app is beside the data folder, which other users cannot enter.
    pub(super) fn folder_of_new(&self, app: &Name) -> String {
        format!("{}/{app}", self.apps_folder())
    }

    pub(super) fn apps_folder(&self) -> String {
        let data = std::path::absolute(&self.agent.data).unwrap_or_else(|_| self.agent.data.clone());
        format!("{}-apps", data.components().as_path().display())
    }

    /// The files of an app's commits in the store.
    pub fn files<'a>(&'a self, deploy: &'a Name) -> FileStore<'a> {
        FileStore { store: &*self.agent.store, deploy }
    }

    /// Reads a secret of the settings. That happens at each use, so that a new token needs no restart.
    pub async fn secret(
        &self,
        deploy: &WantedApp,
        key: &str,
        secret: Option<&spec::Secret>,
    ) -> Result<Option<Secret>, UnreadableSecret> {
        let Some(secret) = secret else { return Ok(None) };
        self.agent.secrets.one(key, secret, &deploy.root).await.map(Some).map_err(UnreadableSecret)
    }
}

impl Snapshot {
    fn of(reconciler: &Reconciler) -> Snapshot {
        let all = reconciler.view();
        let node = reconciler.node();
        let own = all
            .checkouts
            .iter()
            .filter_map(|(name, nodes)| Some((name.clone(), [(node.clone(), nodes.get(node)?.clone())].into())));
        let view = View {
            revision: all.revision,
            format: all.format.clone(),
            cluster: all.cluster.clone(),
            apps: all.apps.clone(),
            app_states: all.app_states.clone(),
            archived_commits: all.archived_commits.clone(),
            releases: all.releases.clone(),
            owners: all.owners.clone(),
            checkouts: own.collect(),
            ..View::default()
        };
        Snapshot { view, node: node.clone(), leads: reconciler.leads() }
    }

    /// Whether the view has other apps, or another state of one.
    pub(super) fn is_behind(&self, view: &View) -> bool {
        view.apps.keys().ne(self.view.apps.keys()) || view.app_states != self.view.app_states
    }
}

impl Task {
    pub(crate) fn new(context: Arc<Context>, name: Name, mut snapshots: watch::Receiver<Arc<Snapshot>>) -> Task {
        snapshots.mark_changed();
        Task { context, name, snapshots }
    }

    /// Waits for the next snapshot. `None`: the agent is ending.
    pub async fn next(&mut self) -> Option<Arc<Snapshot>> {
        self.snapshots.changed().await.ok()?;
        Some(self.snapshots.borrow_and_update().clone())
    }

    /// Records a result, and waits until the next snapshot has it. Returns whether the store took it.
    pub async fn submit(&mut self, request: Request) -> bool {
        let answer = self.context.agent.command(Command::Deploy(self.name.clone(), Box::new(request))).await;
        match answer.map(|answer| answer.revision) {
            Ok(None) => {}
            Ok(Some(revision)) => {
                // A store that was restored from a backup may not reach this revision for long.
                let _ = tokio::time::timeout(
                    STORE_RETRY,
                    self.snapshots.wait_for(|snapshot| snapshot.view.revision >= revision),
                )
                .await;
                self.snapshots.mark_changed();
            }
            Err(error) => {
                self.wait_after(&error.to_string()).await;
                return false;
            }
        }
        true
    }

    /// Waits after a failure that others report, such as an outage of the store.
    pub(super) async fn wait_after(&self, error: &str) {
        tracing::debug!("deploy/{} waits: {error}", self.name);
        tokio::time::sleep(STORE_RETRY).await;
    }
}
