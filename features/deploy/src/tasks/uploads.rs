//! Keeps the files of all kept releases on this node, so that the way back outlives any other node. Removes the rest.

use crate::client::pipe::blocking;
use crate::context::Context;
use regrow_agent::Ticker;
use regrow_control::features::deploy::Deploy;
use regrow_model::{Digest, Name, View};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const PERIOD: Duration = Duration::from_secs(600);
/// Unused files stay for so long, so that a deploy that has failed or was cut off need not send them again.
const UNUSED_KEPT: Duration = Duration::from_secs(6 * 3_600);

pub(crate) async fn run(context: Arc<Context>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&round(&context).await);
    }
}

async fn round(context: &Arc<Context>) -> Result<(), String> {
    // A record that this agent cannot read may need any file.
    let looked = context
        .agent
        .inspect(|it| (kept(it.view()), it.view().unknown.is_empty() && it.view().nodes.contains_key(it.node())));
    let (trees, knows_all) = looked.await.map_err(|error| error.to_string())?;
    let (used, shared) = (trees.clone(), context.clone());
    let pruned = blocking(move || {
        used.iter().try_for_each(|(app, id)| shared.blobs(app).keep(*id))?;
        shared.all_blobs().filter(|_| knows_all).try_for_each(|blobs| blobs.prune(UNUSED_KEPT))
    });
    let mut result = pruned.await.map_err(|error| format!("cannot clean up {}: {error}", context.uploads.display()));
    // A worker fetches a release when it needs it.
    for (app, id) in trees.into_iter().filter(|_| !context.agent.is_worker()) {
        let fetched = context.fetch_tree(&app, id).await;
        result = result.and(fetched.map(drop).map_err(|why| format!("a release of deploy/{app}: {why}")));
    }
    result
}

fn kept(view: &View) -> BTreeSet<(Name, Digest)> {
    let mut all = BTreeSet::new();
    for deploy in Deploy::all(view) {
        let queued = deploy.state.commits.iter().filter(|it| it.verdict.is_pending()).filter_map(|it| it.info.upload);
        let trees: BTreeSet<Digest> = deploy.releases().flat_map(|(_, release)| release.trees()).collect();
        all.extend(
            trees.into_iter().filter(|id| deploy.is_shipped(*id)).chain(queued).map(|id| (deploy.name.clone(), id)),
        );
    }
    all
}
