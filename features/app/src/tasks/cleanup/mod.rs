//! Removes the leftovers of old releases and of removed deploys from this node and from the store.
//!
//! Flow: each round compares the node's folders with the view, so it also finds what was removed while the node was down.
//!
//! Guarantees: `shared`, `saved`, volumes and secrets are never touched. Nothing is removed while the view may be
//! incomplete. A round that finds nothing to remove reads no list of files.

mod blobs;
mod builds;
mod docker;
mod git;
mod mounts;
mod trees;

pub(crate) use mounts::unmount_sandboxes;

use super::uploads::{self, FULL_CHECK_PERIOD};
use crate::client::FileError;
use crate::context::Context;
use regrow_agent::Ticker;
use regrow_api::AgentError;
use regrow_app_planner::{Deploy, next_to_build};
use regrow_control::reconcile::Reconciler;
use regrow_model::app::WantedApp;
use regrow_model::event::EventKind;
use regrow_model::{Digest, Kind, Name};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

pub(crate) const PERIOD: Duration = Duration::from_secs(5);

/// Why a round has left something. The next round tries again.
#[derive(Debug, thiserror::Error)]
enum CleanupError {
    #[error("cannot clean up {}: {error}", folder.display())]
    Folder { folder: PathBuf, error: io::Error },
    #[error("cannot remove the files of removed deploys from the store: {0}")]
    Store(#[from] FileError),
    #[error(transparent)]
    Agent(#[from] AgentError),
}

/// All that this node must keep.
struct Needs {
    /// When the view was read. A file that was used later may belong to a newer deploy.
    at: SystemTime,
    /// When this agent joined the store that it has now.
    joined_at: SystemTime,
    leads: bool,
    has_docker: bool,
    deploys: BTreeMap<Name, Arc<WantedApp>>,
    /// The folders of the needed trees, and the paths of this node's instances.
    paths: Vec<PathBuf>,
    uploads: BTreeSet<(Name, Digest)>,
    /// The deploys for which the leader is building a commit.
    building: BTreeSet<Name>,
}

/// The work of earlier rounds, which is not repeated.
#[derive(Default)]
struct EarlierRounds {
    images: docker::Images,
    /// The apps whose blobs were swept.
    swept: BTreeSet<Name>,
    /// The deploys from git at the last sweep of the store.
    git_deploys: Option<BTreeSet<Name>>,
}

pub(crate) async fn run(context: Arc<Context>, mut ticker: Ticker) {
    loop {
        let mut done = EarlierRounds::default();
        let start = Instant::now();
        while start.elapsed() < FULL_CHECK_PERIOD {
            ticker.tick().await;
            if let Some(error) = ticker.report(&round(&context, &mut done).await) {
                tracing::warn!("{error}");
            }
        }
    }
}

async fn round(context: &Arc<Context>, done: &mut EarlierRounds) -> Result<(), CleanupError> {
    if context.agent.store_outage().is_some() {
        return Ok(());
    }
    let Ok(Some(needs)) = context.agent.inspect(Needs::of).await else { return Ok(()) };
    let needs = Arc::new(needs);
    let results = [
        git::clean(context, &needs, &mut done.git_deploys).await,
        blobs::clean(context, &needs, &mut done.swept).await,
        trees::clean(context, &needs, &mut done.images).await,
        builds::clean(context, &needs).await,
    ];
    results.into_iter().collect()
}

impl Needs {
    /// `None`: the view is not loaded, or has a record that this agent cannot read and that may need any file.
    fn of(reconciler: &Reconciler) -> Option<Needs> {
        let view = reconciler.view();
        let node = reconciler.node();
        if !view.unknown.is_empty() || !view.nodes.contains_key(node) {
            return None;
        }
        let running = view.assignments.on(node).flat_map(|(_, assignment)| assignment.value.workload.node_paths());
        let mut paths: Vec<PathBuf> = running.map(PathBuf::from).collect();
        // The update of a database can outlast many releases, and may still be rolled back.
        let updating = view.group_status.values().filter(|status| status.rollout.is_some());
        paths.extend(updating.filter_map(|status| Some(PathBuf::from(&status.good.as_ref()?.group.root))));
        let mut building = BTreeSet::new();
        for deploy in Deploy::all(view) {
            paths.extend(deploy.needed_trees().into_iter().map(|id| PathBuf::from(deploy.wanted.tree_folder(id))));
            if deploy.wanted.builds_commits() && next_to_build(deploy.state).is_some() {
                building.insert(deploy.name.clone());
            }
        }
        Some(Needs {
            at: SystemTime::now(),
            joined_at: SystemTime::UNIX_EPOCH + Duration::from_millis(view.nodes[node].since.0),
            leads: reconciler.leads(),
            has_docker: view.images.get(node).is_some_and(|images| images.no_docker.is_none()),
            deploys: view.apps.iter().map(|(name, wanted)| (name.clone(), wanted.value.clone())).collect(),
            paths,
            uploads: uploads::kept(view),
            building,
        })
    }
}

/// When each deploy was last removed, according to the events.
async fn removals(context: &Context) -> Result<BTreeMap<Name, SystemTime>, AgentError> {
    let found = context.agent.report(|snapshot| {
        let events = snapshot.view.events.iter().map(|(_, event)| event);
        events
            .filter(|event| event.kind == EventKind::Removed && event.object.kind == Kind::Deploy)
            .map(|event| (event.object.name.clone(), SystemTime::UNIX_EPOCH + Duration::from_millis(event.at.0)))
            .collect()
    });
    found.await
}

/// Runs blocking work on a folder.
async fn in_folder<T: Send + 'static>(
    folder: impl Into<PathBuf>,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, CleanupError> {
    crate::client::pipe::blocking(work).await.map_err(|error| CleanupError::Folder { folder: folder.into(), error })
}

/// The deploys that have a folder in `parent`.
async fn names_in(parent: &Path) -> Result<Vec<Name>, CleanupError> {
    let folder = parent.to_owned();
    let name = |path: PathBuf| Name::new(path.file_name()?.to_str()?).ok();
    in_folder(parent, move || Ok(crate::client::folder_list::entries(&folder).filter_map(name).collect())).await
}

/// Each tree with the time since its last use.
fn with_ages(trees: Vec<(SystemTime, Digest)>, now: SystemTime) -> Vec<(Duration, Digest)> {
    trees.into_iter().map(|(last_use, id)| (now.duration_since(last_use).unwrap_or_default(), id)).collect()
}
