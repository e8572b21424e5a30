use super::{CacheFolder, RemoteFlags, SpecFile};
use crate::bazel::{BazelBuild, serve_cache};
use clap::Args;
use regrow_client::exit::Failure;
use regrow_client::target::Target;
use std::path::PathBuf;

/// Build a target of the Bazel workspace here, on Regrow's cache
///
/// It runs the tool `bazel` of the spec. With --out, the result and its run-files are
/// copied to a folder that runs anywhere, by its script `run`.
///
/// Examples:
///   regrow bazel //search:server --out dist/search
///   regrow bazel //... --remote-cache https://10.0.0.11:8500/cache -- --config=release
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Bazel {
    /// The label of the target
    #[arg(value_name = "TARGET")]
    label: String,
    /// The folder for the result
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    spec: SpecFile,
    #[command(flatten)]
    cache: CacheFolder,
    #[command(flatten)]
    remote: RemoteFlags,
    /// Options for `bazel build`
    #[arg(last = true)]
    options: Vec<String>,
}

impl Bazel {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let (tool, _) = self.spec.tool(&self.cache, "bazel")?;
        let help = "Bazel has sandboxes of its own: pin it by `url`, without `folders` and `variables`";
        let (program, scratch) = (tool.plain_program().ok_or_else(|| Failure::usage(help))?, self.cache.scratch()?);
        let cache = match self.remote.open(target)? {
            Some(remote) => remote.for_bazel(),
            None => serve_cache(&scratch)
                .await
                .map_err(|error| Failure::failed(format!("cannot serve the cache: {error}")))?,
        };
        let build = move || {
            let built = BazelBuild { scratch: &scratch, program, target: &self.label, options: &self.options }
                .run(&cache, self.out.as_deref());
            scratch.cache().trim(scratch.cache().limit());
            built
        };
        Ok(tokio::task::spawn_blocking(build).await.map_err(Failure::failed)??)
    }
}
