//! Builds: commands with declared inputs and outputs.
//!
//! **Flow.** All that a build declares is hashed into a key (`inputs`). If the cache has a result under that key, its outputs
//! are restored. Otherwise the inputs are copied into a sandbox, the command runs there (`sandbox`), and its outputs become one
//! tar archive in the cache, which `remote` shares.
//!
//! **Guarantees.** A failed build stores nothing and leaves the earlier outputs in place. A result is stored under the key of
//! the copies that the command saw, even if somebody edits the originals meanwhile.

mod inputs;
mod outputs;
mod remote;
mod sandbox;

pub use remote::RemoteCache;

use crate::download;
use inputs::Inputs;
use regrow_build::cache::{ActionResult, Sha256};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{Scratch, docker, say, tree};
use regrow_model::Name;
use regrow_model::spec::{Build, Sandbox, Spec, build_order, inner_path};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// The one output file of a result.
const OUTPUTS: &str = "outputs.tar";

/// Runs the builds of a spec.
pub struct Builder<'a> {
    /// The spec.
    pub spec: &'a Spec,
    /// Its folder.
    pub root: &'a Path,
    /// For temporary files, with the local cache.
    pub scratch: &'a Scratch,
    /// A cache that other machines share.
    pub remote: Option<RemoteCache>,
    /// Whether builds run.
    pub mode: Mode,
}

/// When a build runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// If the cache has no result.
    Cached,
    /// In any case; its result replaces the cached one.
    Force,
    /// Never, and no output is restored.
    DryRun,
}

/// The result of a build.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// Its name.
    pub name: Name,
    /// The action taken.
    pub state: State,
    /// The hash of its inputs; `None` in a dry run, if they depend on a build that would run.
    pub key: Option<String>,
    /// How long it took.
    pub seconds: f64,
}

/// The action taken for a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// Its result came from a cache.
    Cached,
    /// Its command ran.
    Built,
    /// In a dry run: its command would run.
    WouldRun,
}

/// The archives with the outputs of the builds that are done.
type Results<'a> = BTreeMap<&'a Name, Sha256>;

impl Builder<'_> {
    /// Runs `wanted`, or all builds if it is empty, after those that they need. Stops at the first failure.
    pub fn run(&self, wanted: &[Name], mut done: impl FnMut(Report)) -> Result<()> {
        let all: Vec<Name> = self.spec.builds.keys().cloned().collect();
        if let Some(unknown) = wanted.iter().find(|name| !all.contains(name)) {
            let known: Vec<&str> = all.iter().map(Name::as_str).collect();
            return Err(Error::Input(format!("there is no build `{unknown}`; the builds are: {}", known.join(", "))));
        }
        let order = build_order(&self.spec.builds, if wanted.is_empty() { &all } else { wanted });
        let mut results = Results::new();
        let ended =
            order.map_err(|_| Error::Input("builds need each other".to_owned()))?.into_iter().try_for_each(|name| {
                let start = Instant::now();
                let (state, key, result) =
                    self.one(name, &results).map_err(|error| error.of(format!("build {name}")))?;
                results.extend(result.map(|result| (name, result)));
                let (key, seconds) = (key.map(|key| key.to_string()), start.elapsed().as_secs_f64());
                done(Report { name: name.clone(), state, key, seconds });
                Ok(())
            });
        self.scratch.cache().trim(self.scratch.cache().limit());
        ended
    }

    /// Returns its key and the archive of its outputs too.
    fn one(&self, name: &Name, results: &Results<'_>) -> Result<(State, Option<Sha256>, Option<Sha256>)> {
        let build = &self.spec.builds[name];
        let needed = build.needs.iter().map(|name| results.get(name).cloned());
        let Some(needed) = needed.collect() else { return Ok((State::WouldRun, None, None)) };
        let inputs = Inputs::find(self, build, needed)?;
        let key = inputs.key(self.root)?;
        let (state, key, archive) = match (self.mode, self.cached(&key)) {
            (Mode::DryRun, None) => return Ok((State::WouldRun, Some(key), None)),
            (Mode::DryRun, found) => return Ok((State::Cached, Some(key), found)),
            (Mode::Cached, Some(archive)) => (State::Cached, key, archive),
            (Mode::Cached | Mode::Force, _) => {
                say(format!("{name}: building"));
                let (key, archive) = self.execute(build, &inputs, key)?;
                (State::Built, key, archive)
            }
        };
        self.restore(build, &archive)?;
        if let Some(remote) = &self.remote {
            remote.share(self.scratch, &key, state == State::Built);
        }
        Ok((state, Some(key), Some(archive)))
    }

    fn cached(&self, key: &Sha256) -> Option<Sha256> {
        let cache = self.scratch.cache();
        let local = || {
            let archive = ActionResult::read(&cache.result(key)?)?.file(OUTPUTS)?;
            cache.verified_blob(&archive).map(|_| archive)
        };
        (self.mode != Mode::Force).then(|| local().or_else(|| self.remote.as_ref()?.fetch(self.scratch, key)))?
    }

    fn execute(&self, build: &Build, inputs: &Inputs<'_>, key: Sha256) -> Result<(Sha256, Sha256)> {
        let (folder, key) = match build.sandbox {
            Sandbox::Full | Sandbox::Network => self.prepare(build, inputs)?,
            Sandbox::None => (self.root.to_owned(), key),
        };
        sandbox::run(self, build, inputs, &folder)?;
        if build.sandbox != Sandbox::None {
            outputs::relink(build, &folder)?;
        } else if inputs.key(self.root)? != key {
            return Err(Error::Failed("its inputs changed while it ran: run it again".to_owned()));
        }
        let (archive, cache) = (self.scratch.root().join(OUTPUTS), self.scratch.cache());
        tree::pack(&folder, &outputs::list(build, &folder)?, tree::EPOCH, &archive)?;
        let bytes = archive.metadata().cannot("read", &archive)?.len();
        let (archive, _) = cache.insert(&archive, None)?;
        cache.set_result(&key, &ActionResult::with_file(OUTPUTS, &archive, bytes).to_bytes())?;
        Ok((key, archive))
    }

    /// A folder with the inputs, and its key.
    fn prepare(&self, build: &Build, inputs: &Inputs<'_>) -> Result<(PathBuf, Sha256)> {
        let folder = self.scratch.folder("sandbox")?;
        tree::copy(self.root, &inputs.files, &folder)?;
        let key = inputs.key(&folder)?;
        for archive in &inputs.needed {
            tree::unpack(&self.blob(archive)?, &folder)?;
        }
        let vacant =
            |path: &str| tree::place(&folder, Path::new(path)).and_then(|path| tree::remove(&path).map(|()| path));
        for (path, download) in &build.downloads {
            let (file, target) = (download::download(self.scratch, &download.url, &download.sha256)?, vacant(path)?);
            std::fs::copy(&file, &target).cannot("copy", &file)?;
            tree::set_mode(&target, &tree::Entry::File { is_executable: false })?;
        }
        for (path, id) in &inputs.images {
            docker::save(self.scratch, &[id], &vacant(path)?)?;
        }
        for output in build.outputs.iter().filter_map(|output| inner_path(output)) {
            tree::place(&folder, &output)?;
        }
        Ok((folder, key))
    }

    /// Only declared outputs are taken from the archive, whoever made it.
    fn restore(&self, build: &Build, archive: &Sha256) -> Result<()> {
        let folder = self.scratch.folder("restored")?;
        tree::unpack(&self.blob(archive)?, &folder)?;
        outputs::install(self, build, &folder)
    }

    fn blob(&self, hash: &Sha256) -> Result<PathBuf> {
        let gone = || Error::Failed("a result has just left the cache: raise `regrow cache limit`".to_owned());
        self.scratch.cache().blob(hash).ok_or_else(gone)
    }
}
