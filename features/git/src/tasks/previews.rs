//! Deletes the files and data of removed previews from this node.

use regrow_agent::Ticker;
use regrow_app::client::folder::by_last_use;
use regrow_app::client::pipe::blocking;
use regrow_app::context::Context;
use regrow_model::{Name, View};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error("cannot remove the folder of a preview: {0}")]
    Remove(#[from] std::io::Error),
    #[error(transparent)]
    Agent(#[from] regrow_api::AgentError),
}

pub(crate) async fn run(context: Arc<Context>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&round(&context).await);
    }
}

async fn round(context: &Context) -> Result<(), RoundError> {
    let parents = context
        .agent
        .inspect(|reconciler| Vec::from_iter(reconciler.view().apps.values().map(|wanted| wanted.previews_folder())));
    let parents = parents.await?;
    let found = blocking(move || {
        Ok(parents.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path()).collect())
    });
    let mut unused: Vec<PathBuf> = found.await?;
    if unused.is_empty() {
        return Ok(());
    }
    // After the listing, so that a preview that is new has its record by now.
    let used = context.agent.inspect(|reconciler| used_paths(reconciler.view(), reconciler.node())).await?;
    let Some(used) = used else { return Ok(()) };
    unused.retain(|folder| !used.iter().any(|path| path.starts_with(folder)));
    // The clean-up of releases comes first, because it finds a preview's images in its trees.
    let has_no_trees = |folder: &&PathBuf| by_last_use(folder).is_empty();
    let removed = blocking(move || unused.iter().filter(has_no_trees).try_for_each(fs::remove_dir_all));
    Ok(removed.await?)
}

/// `None`: a record that this agent cannot read may need any folder, and so may one that a worker does not get.
fn used_paths(view: &View, node: &Name) -> Option<Vec<PathBuf>> {
    let here = view.assignments.on(node).map(|(_, assignment)| assignment);
    let running = here.flat_map(|assignment| assignment.value.workload.node_paths());
    let all = view.apps.values().map(|deploy| &deploy.folder).chain(running);
    (view.unknown.is_empty() && view.nodes.get(node).is_some_and(|record| !record.worker))
        .then(|| all.map(PathBuf::from).collect())
}
