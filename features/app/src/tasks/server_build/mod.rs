//! Builds an app on this node: from a tree with a [`regrow_detect::BuildPlan`] to the tree of a release.
//!
//! Flow: `order` reads the app's settings. `stages` installs the runtime and the dependencies, unless a layer has them already,
//! and runs the build. `architectures` repeats that on a node of each other architecture.
//!
//! Guarantees: a build writes no record, so its failure changes nothing that runs. When its future is dropped or its agent is
//! killed, all its processes are killed. It sees neither the app's data nor its services.
//!
//! Design: `docs/design/0077-builds.md`.

mod architectures;
pub(crate) mod docker;
mod error;
pub(crate) mod log;
pub(crate) mod order;
mod packages;
pub mod programs;
pub(crate) mod queue;
pub(crate) mod stages;
mod step;
pub(crate) mod workspace;

pub(crate) use architectures::build;
pub use error::{FailedBuild, ServerBuildError};

use crate::client::pipe::blocking;
use crate::context::Context;
use crate::decide::tail::keep_tail;
use crate::wire::BUILD_OUTPUT_BYTES_MAX;
use log::BuildLog;
use order::BuildOrder;
use regrow_app_planner::ReleaseInputs;
use regrow_detect::BuildPlan;
use regrow_model::app::{ReleaseId, Tree};

/// The end of a failed build's output that its verdict shows, bytes.
const TAIL_BYTES_MAX: usize = 1_200;

/// Builds the tree of a commit if it has a plan.
pub async fn of_commit(
    context: &Context,
    inputs: &ReleaseInputs,
    commit: &ReleaseId,
    tree: Tree,
) -> Result<Tree, FailedBuild> {
    if !tree.entries.contains_key(BuildPlan::FILE) {
        return Ok(tree);
    }
    let (log, mut lines) = BuildLog::channel();
    let building = async move {
        let blobs = context.blobs(&inputs.app);
        let source = blocking(move || blobs.add_tree(&tree)).await?;
        let settings = order::read_settings(context, inputs.clone(), inputs.preview_privileges.clone(), source).await?;
        let order = BuildOrder::new(context, source, settings, &Default::default()).await?;
        let built = build(context, &inputs.app, order, log).await?;
        Ok(context.fetch_tree(&inputs.app, built).await?)
    };
    let keeping = async {
        let mut tail = String::new();
        while let Some(text) = lines.recv().await {
            keep_tail(&mut tail, &text, BUILD_OUTPUT_BYTES_MAX);
        }
        tail
    };
    let (built, output) = tokio::join!(building, keeping);
    context.save_build_output(&inputs.app, commit, &output).await;
    let mut tail = String::new();
    keep_tail(&mut tail, &output, TAIL_BYTES_MAX);
    built.map_err(|error| FailedBuild { error: Box::new(error), output: tail })
}
