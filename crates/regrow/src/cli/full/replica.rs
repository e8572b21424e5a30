//! `regrow up --as`: the spec in a replica, with its tests.

use crate::cli::apply::until_healthy;
use clap::Args;
use regrow_agent::Agent;
use regrow_agent::config::Flags;

use regrow_client::bundle;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::target::Target;
use regrow_control::reconcile::Command;
use regrow_control::status::render;
use regrow_delivery::cli::{CacheFolder, read_spec};
use regrow_delivery::replica;
use regrow_model::Name;
use regrow_plan::Resolved;
use serde::Serialize;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Lines of each instance's output that are shown after a failure.
const LOG_LINES: &str = "20";

#[derive(Args)]
#[command(next_help_heading = "Replica")]
pub(crate) struct Replica {
    /// Start the spec as a replica with this name, beside the real cluster; run its tests, and remove it
    #[arg(long = "as", id = "replica", value_name = "NAME")]
    pub(crate) name: Option<Name>,
    /// The share of each group's size that the replica runs, such as 0.1; at least one instance. Default: 1
    #[arg(long, value_name = "SHARE", requires = "replica", value_parser = share)]
    scale: Option<f64>,
    /// Limit of the files that the replica writes, which are in memory. Default: a quarter of the machine's memory
    #[arg(long, value_name = "SIZE", requires = "replica", value_parser = regrow_delivery::cli::size)]
    memory: Option<u64>,
    /// Print the results of the replica's tests as JSON
    #[arg(long, requires = "replica")]
    json: bool,
    #[command(flatten)]
    cache: CacheFolder,
    /// For the process in the replica: the folder that was prepared for it
    #[arg(long, hide = true, requires = "replica")]
    inside: Option<PathBuf>,
}

#[derive(Serialize)]
struct Test {
    name: Name,
    passed: bool,
}

impl Replica {
    pub(crate) async fn run(&self, name: &Name, file: &Path, target: &Target) -> Result<(), Failure> {
        let ended = match &self.inside {
            None => return self.start(name, file),
            Some(scratch) => self.inside(name, file, scratch, target).await,
        };
        ended.map_err(|failure| Failure::new(failure.code, format!("replica {name}: {failure}")))
    }

    fn start(&self, name: &Name, file: &Path) -> Result<(), Failure> {
        let (spec, _) = read_spec(file)?;
        let mut words: Vec<OsString> =
            vec!["up".into(), Path::new(".").join(file).into(), format!("--as={name}").into()];
        words.extend(self.scale.map(|scale| format!("--scale={scale}").into()));
        words.extend(self.memory.map(|bytes| format!("--memory={bytes}").into()));
        words.extend(self.json.then(|| "--json".into()));
        words.push("--inside".into());
        match replica::run(&self.cache.scratch()?, &spec, &words)? {
            ended if ended.success() => say(format!("Replica {name} has passed, and is removed.")),
            _ => return Err(Failure::failed(format!("replica {name} has failed, and is removed"))),
        }
        Ok(())
    }

    async fn inside(&self, name: &Name, file: &Path, scratch: &Path, target: &Target) -> Result<(), Failure> {
        let bundle = bundle::read(file)?;
        let mut resolved = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?;
        replica::adapt(&mut resolved.spec, name, self.scale.unwrap_or(1.0));
        let folder = Path::new(resolved.real_root.as_ref().unwrap_or(&resolved.root));
        replica::enter(scratch, &mut resolved.spec, folder, self.memory)?;
        let flags = Flags { node: Some(name.to_string()), ..Flags::default() };
        let runtime = crate::features::start_agent(flags.settle(data_folder(target.data.as_deref(), true))?).await?;
        let agent = runtime.agent();
        // Nothing is stopped in order: all ends with this process.
        tokio::select! {
            ended = runtime.run(false) => ended.and(Err(Failure::failed("its agent was stopped"))),
            tested = self.test(&agent, resolved, target) => tested,
        }
    }

    async fn test(&self, agent: &Agent, resolved: Resolved, target: &Target) -> Result<(), Failure> {
        let plan = resolved.spec.replica.clone().unwrap_or_default();
        let (cluster, groups) =
            (resolved.spec.cluster.clone(), resolved.spec.groups.keys().cloned().collect::<Vec<_>>());
        for words in plan.setup {
            tokio::task::spawn_blocking(move || replica::set_up(&words)).await.map_err(Failure::failed)??;
        }
        let applied = agent.command(Command::Apply(Box::new(resolved))).await.map_err(Failure::failed)?;
        let healthy = until_healthy(target, applied.revision, plan.health_within.0).await;
        say(render(&agent.status().await.map_err(Failure::failed)?, false));
        let mut tests = Vec::new();
        for name in plan.tests.into_iter().filter(|_| healthy.is_ok()) {
            tests.push(Test { passed: regrow(&["job", "run", name.as_str()]).await?, name });
        }
        let failed: Vec<&str> = tests.iter().filter(|test| !test.passed).map(|test| test.name.as_str()).collect();
        for group in groups.iter().filter(|_| healthy.is_err() || !failed.is_empty()) {
            say(format!("Output of group {group}:"));
            regrow(&["logs", group.as_str(), "--tail", LOG_LINES]).await?;
        }
        let line = |test: &Test| format!("{}: {}\n", test.name, if test.passed { "passed" } else { "failed" });
        match self.json {
            true => print_json(&serde_json::json!({"name": cluster, "healthy": healthy.is_ok(), "tests": tests}))?,
            false => print(&tests.iter().map(line).collect::<String>())?,
        }
        healthy?;
        if failed.is_empty() {
            Ok(())
        } else {
            Err(Failure::new(Code::Failed, format!("tests failed: {}", failed.join(", "))))
        }
    }
}

/// Runs a command against the replica's agent, with its output on standard error. Returns whether it succeeded.
async fn regrow(words: &[&str]) -> Result<bool, Failure> {
    let mut command = tokio::process::Command::new("/proc/self/exe");
    let status = command.args(words).stdout(std::io::stderr()).status().await;
    Ok(status.map_err(|error| Failure::failed(format!("cannot run `regrow {}`: {error}", words.join(" "))))?.success())
}

fn share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|share| *share > 0.0 && *share <= 1.0).ok_or("write a number above 0 and up to 1, as 0.1")
}
