//! Keeps the files of all kept releases on this node, so that the way back outlives any other node.

use crate::client::FileError;
use crate::client::pipe::blocking;
use crate::context::Context;
use regrow_agent::Ticker;
use regrow_api::AgentError;
use regrow_app_planner::Deploy;
use regrow_model::{Digest, Name, View};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) const PERIOD: Duration = Duration::from_secs(600);
/// Work that reads the lists of all files is repeated only after this time.
pub(super) const FULL_CHECK_PERIOD: Duration = Duration::from_secs(24 * 3_600);

#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error("cannot write to {}: {error}", folder.display())]
    Write { folder: PathBuf, error: std::io::Error },
    #[error("a release of deploy/{app}: {error}")]
    Fetch { app: Name, error: FileError },
    #[error(transparent)]
    Agent(#[from] AgentError),
}

pub(crate) async fn run(context: Arc<Context>, mut ticker: Ticker) {
    loop {
        let mut complete = BTreeSet::new();
        let start = Instant::now();
        while start.elapsed() < FULL_CHECK_PERIOD {
            ticker.tick().await;
            ticker.report(&round(&context, &mut complete).await);
        }
    }
}

/// `complete`: the trees whose files are known to be here.
async fn round(context: &Arc<Context>, complete: &mut BTreeSet<(Name, Digest)>) -> Result<(), RoundError> {
    let trees = context.agent.inspect(|reconciler| kept(reconciler.view())).await?;
    complete.retain(|tree| trees.contains(tree));
    let missing = &trees - complete;
    let shared = context.clone();
    let marked = blocking(move || trees.iter().try_for_each(|(app, id)| shared.blobs(app).keep(*id)));
    let mut result = marked.await.map_err(|error| RoundError::Write { folder: context.uploads.clone(), error });
    // A worker fetches a release when it needs it.
    for (app, id) in missing.into_iter().filter(|_| !context.agent.is_worker()) {
        match context.fetch_tree(&app, id).await {
            Ok(_) => _ = complete.insert((app, id)),
            Err(error) => result = result.and(Err(RoundError::Fetch { app, error })),
        }
    }
    result
}

/// The shipped trees of all releases that the store keeps, and the uploads that are queued.
pub(super) fn kept(view: &View) -> BTreeSet<(Name, Digest)> {
    let mut all = BTreeSet::new();
    for deploy in Deploy::all(view) {
        let queued = deploy
            .state
            .commits
            .iter()
            .filter(|commit| commit.verdict.is_pending())
            .filter_map(|commit| commit.info.upload);
        let trees: BTreeSet<Digest> = deploy.releases().flat_map(|(_, release)| release.trees()).collect();
        all.extend(
            trees.into_iter().filter(|id| deploy.is_shipped(*id)).chain(queued).map(|id| (deploy.name.clone(), id)),
        );
    }
    all
}
