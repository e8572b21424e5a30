//! The loop of `regrow template run`. Each round reads the tree and the keys again. A resource that fails holds up no other.

use super::backend::Backend;
use crate::client::{Destination, read_resource, resource_files};
use crate::decide::keys::Values;
use crate::{Resource, Settings};
use regrow_client::exit::{Failure, print};
use regrow_model::action::File;
use regrow_model::lookup::{self, Answer};
use regrow_model::view::Local;
use regrow_model::{Digest, Time};
use regrow_node::lookup::Resolver;
use regrow_text::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// confd's default.
const INTERVAL_SECONDS: u32 = 600;
/// Time until a failure is tried again. For the same file it doubles: each attempt may interrupt its program.
const RETRY_FIRST: Duration = Duration::from_secs(5);
const RETRY_MAX: Duration = Duration::from_secs(480);

pub(super) struct Runner {
    confdir: PathBuf,
    backend: Backend,
    settings: Settings,
    directory: String,
    environment: BTreeMap<String, String>,
    /// The value of `datetime`. With the current time, each round would reload the file.
    started: Time,
    resolver: Resolver,
    prefixes: Vec<String>,
    /// By destination.
    failures: BTreeMap<String, FailedUpdate>,
}

struct FailedUpdate {
    digest: Digest,
    why: String,
    at: Instant,
    wait: Duration,
}

/// A finding of one round. It is printed unless the previous round had it too.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Warning(String),
    Difference(String),
    Error(String),
}

impl Runner {
    pub(super) fn new(confdir: PathBuf, backend: Backend, settings: Settings) -> Result<Runner, Failure> {
        let directory =
            std::env::current_dir().map_err(|error| Failure::failed(format!("no working directory: {error}")))?;
        let variables =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Ok(Runner {
            confdir,
            backend,
            directory: directory.to_string_lossy().into_owned(),
            environment: variables.collect(),
            started: regrow_node::clock::now(),
            resolver: Resolver::with_keyring(settings.secret_keyring.clone()),
            settings,
            prefixes: Vec::new(),
            failures: BTreeMap::new(),
        })
    }

    /// A reload that a signal interrupts is done again at the next start.
    pub(super) async fn run(mut self) -> Result<(), Failure> {
        let mut terminate = signal(SignalKind::terminate()).map_err(Failure::failed)?;
        tokio::select! {
            result = self.rounds() => return result,
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
        if self.settings.onetime { Err(Failure::failed("interrupted")) } else { Ok(()) }
    }

    async fn rounds(&mut self) -> Result<(), Failure> {
        let interval = Duration::from_secs(self.settings.interval.unwrap_or(INTERVAL_SECONDS).max(1).into());
        let (mut known, mut renewed, mut had_failed) = (BTreeSet::new(), Instant::now(), false);
        loop {
            let findings =
                self.round().await.unwrap_or_else(|why| [Finding::Error(format!("{why}; no file was changed"))].into());
            findings.difference(&known).try_for_each(Finding::print)?;
            let has_failed = findings.iter().any(|it| matches!(it, Finding::Error(_)));
            if self.settings.onetime {
                return if has_failed { Err(Failure::failed("not all files are up to date")) } else { Ok(()) };
            }
            if had_failed && !has_failed {
                tracing::info!("all resources work again");
            }
            (known, had_failed) = (findings, has_failed);
            let sooner =
                [has_failed.then_some(RETRY_FIRST), (!self.resolver.answers().is_empty()).then_some(lookup::INTERVAL)];
            tokio::select! {
                () = tokio::time::sleep(sooner.into_iter().flatten().fold(interval, Duration::min)) => {}
                () = self.backend.changed(&self.prefixes), if self.settings.watch => {}
            }
            if renewed.elapsed() >= interval.min(lookup::INTERVAL) {
                self.resolver.expire();
                renewed = Instant::now();
            }
        }
    }

    async fn round(&mut self) -> Result<BTreeSet<Finding>, String> {
        let read = |path: PathBuf| (self.resource(&path), path);
        let resources: Vec<_> = resource_files(&self.confdir)?.into_iter().map(read).collect();
        let prefixes = resources.iter().flat_map(|(read, _)| read).flat_map(|(resource, _)| resource.prefixes());
        self.prefixes = Vec::from_iter(prefixes.collect::<BTreeSet<_>>());
        let values = self.backend.read(&self.prefixes, &self.environment).await;
        let values = values.map_err(|why| format!("cannot read the keys: {why}"))?;
        let (mut findings, mut destinations) = (BTreeSet::new(), BTreeSet::new());
        findings.extend(resources.is_empty().then(|| Finding::Warning("conf.d has no *.toml".to_owned())));
        for (read, path) in &resources {
            let ignored = read.iter().flat_map(|(resource, _)| resource.ignored());
            findings.extend(ignored.map(|key| Finding::Warning(format!("{}: `{key}` is ignored", path.display()))));
            let result = match read {
                Ok((it, _)) if !destinations.insert(Path::new(&it.dest)) => {
                    Err(format!("another resource writes {}", it.dest))
                }
                Ok((resource, source)) => self.update(resource, source, &values).await,
                Err(why) => Err(why.clone()),
            };
            findings.extend(result.unwrap_or_else(|why| Some(Finding::Error(format!("{}: {why}", path.display())))));
        }
        Ok(findings)
    }

    fn resource(&self, path: &Path) -> Result<(Resource, String), String> {
        let (resource, source) = read_resource(&self.confdir, path, self.settings.prefix.as_deref())?;
        Ok((if matches!(self.backend, Backend::Environment) { resource.for_environment() } else { resource }, source))
    }

    async fn update(&mut self, resource: &Resource, source: &str, values: &Values) -> Result<Option<Finding>, String> {
        let (file, secrets) = self.render(resource, source, values).await?;
        let digest = Digest::of_json(&(&file, &file.content, resource.check_command(""), &resource.reload_cmd));
        let commands = (!self.settings.sync_only).then_some(resource);
        let destination = Destination { file, commands, environment: &self.environment, secrets };
        if self.settings.noop {
            return Ok((!destination.is_in_place()).then(|| Finding::Difference(difference(&destination))));
        }
        let wait = match self.failures.get(&resource.dest).filter(|failure| failure.digest == digest) {
            Some(failure) if failure.at.elapsed() < failure.wait => return Err(failure.why.clone()),
            Some(failure) => RETRY_MAX.min(2 * failure.wait),
            None => RETRY_FIRST,
        };
        self.failures.remove(&resource.dest);
        let has_changed = destination.update().await.inspect_err(|why| {
            self.failures
                .insert(resource.dest.clone(), FailedUpdate { digest, why: why.clone(), at: Instant::now(), wait });
        })?;
        if has_changed {
            tracing::info!("{} is updated", resource.dest);
        }
        Ok(None)
    }

    /// The file, and the decrypted values in it. An answer can lead to more questions.
    async fn render(
        &mut self,
        resource: &Resource,
        source: &str,
        values: &Values,
    ) -> Result<(File, Vec<Secret>), String> {
        for _ in 0..=lookup::LOOKUPS_MAX {
            let answers = self.resolver.answers();
            let local = Local { environment: self.environment.clone(), lookups: answers.clone(), ..Local::default() };
            let (result, asked) = resource.render(source, values, local, &self.directory, self.started);
            if self.resolver.resolve(asked.clone()).await {
                continue;
            }
            let secrets = asked.iter().filter_map(|lookup| match answers.get(lookup) {
                Some(Ok(Answer::Decrypt(plain))) => Some(Secret::new(plain)),
                _ => None,
            });
            let owner = resource.owner((rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw()));
            let keys = Vec::from_iter(resource.prefixes()).join(", ");
            let keys =
                if keys.is_empty() { "has no `keys`".to_owned() } else { format!("reads the keys below {keys}") };
            let mut set = result.map_err(|error| format!("{error} (the resource {keys})"))?;
            return Ok((File { owner, ..set.files.remove(0) }, secrets.collect()));
        }
        Err("its lookups do not end".to_owned())
    }
}

impl Finding {
    fn print(&self) -> Result<(), Failure> {
        match self {
            Finding::Warning(text) => tracing::warn!("{text}"),
            Finding::Error(text) => tracing::error!("{text}"),
            Finding::Difference(text) => print(text)?,
        }
        Ok(())
    }
}

fn difference(Destination { file, secrets, .. }: &Destination<'_>) -> String {
    let path = Path::new(&file.destination);
    let old = path.is_file().then(|| std::fs::read(path).ok()).flatten().unwrap_or_default();
    match super::unified(&file.destination, &String::from_utf8_lossy(&old), &file.content) {
        _ if !secrets.is_empty() => format!("{} would change; it has decrypted values\n", file.destination),
        lines if lines.is_empty() => format!("{} would be created, or get another mode or owner\n", file.destination),
        lines => lines,
    }
}
