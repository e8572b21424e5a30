use super::{CacheFolder, RemoteFlags, SpecFile};
use crate::build::{Builder, Mode, Report, State};
use clap::Args;
use regrow_client::exit::{Failure, print, print_json};
use regrow_client::target::Target;
use regrow_model::Name;

/// Run the builds of a spec, or take their results from the cache
///
/// A build runs in a sandbox with only the inputs that it declares. If these have
/// not changed, its outputs come from the cache. No agent is needed.
///
/// Examples:
///   regrow build
///   regrow build test package --dry-run
///   regrow build --remote-cache https://10.0.0.11:8500/cache --token-file builder.token --upload
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Build {
    /// The builds; those that they need run first. Default: all
    #[arg(value_name = "BUILD")]
    names: Vec<Name>,
    #[command(flatten)]
    spec: SpecFile,
    #[command(flatten)]
    cache: CacheFolder,
    #[command(flatten)]
    remote: RemoteFlags,
    /// Run the builds even if they are cached
    #[arg(long, conflicts_with = "dry_run")]
    force: bool,
    /// Show which builds would run
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Build {
    /// Runs the command.
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        let (spec, root) = self.spec.read()?;
        if spec.builds.is_empty() {
            return Err(Failure::usage(format!("the spec in {} has no `builds`", root.display())));
        }
        let remote = self.remote.open(target)?;
        let mode = match (self.dry_run, self.force) {
            (true, _) => Mode::DryRun,
            (false, true) => Mode::Force,
            (false, false) => Mode::Cached,
        };
        let (scratch, mut reports) = (self.cache.scratch()?, Vec::new());
        let ended = Builder { spec: &spec, root: &root, scratch: &scratch, remote, mode }.run(&self.names, |report| {
            if !self.json {
                let _ = print(&line(&report));
            }
            reports.push(report);
        });
        if self.json {
            print_json(&reports)?;
        }
        Ok(ended?)
    }
}

fn line(Report { name, state, seconds, .. }: &Report) -> String {
    match state {
        State::Cached => format!("{name}: cached\n"),
        State::Built => format!("{name}: built in {seconds:.1} s\n"),
        State::WouldRun => format!("{name}: would run\n"),
    }
}
