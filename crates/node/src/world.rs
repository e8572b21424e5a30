//! The world of one node, as the runtime drives it.

use crate::checks::Checks;
use crate::error::{error, failed, io_error};
use crate::files::Files;
use crate::logs::Reader;
use crate::one_off::RunningCommand;
use crate::provider::docker::Containers;
use crate::provider::{Providers, ShimCommand};
use crate::secrets::SecretReader;
use crate::{durable, haproxy, notify, probe};
use futures_util::future::BoxFuture;
use regrow_control::status::usage::NodeUsage;
use regrow_model::action::Tell;
use regrow_model::observed::{Data, Stage, WorldError, WorldErrorKind};
use regrow_model::plan::CheckTarget;
use regrow_model::spec::Probe;
use regrow_model::terminal::TerminalSize;
use regrow_model::{Action, Digest, Found, InstanceId, Name, Observation, Outcome};
use regrow_scheduler::group::one_off::OneOff;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use tokio::sync::mpsc;

/// The file in the data folder with the slots whose data is on this node.
const DATA_SLOTS: &str = "data-slots.json";

/// This machine: it carries out actions and reports observations, and decides nothing. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LocalNode {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    data: PathBuf,
    providers: Providers,
    files: Files,
    checks: Checks,
    /// The groups that must not start, each with the reason.
    barred: Mutex<BTreeMap<Name, String>>,
    /// Held for as long as the world is.
    _lock: std::fs::File,
}

impl LocalNode {
    /// Opens the world of a data folder, which is made when it is missing. Swaps of files that a crash cut short are
    /// completed here; call [`LocalNode::adopt`] next.
    ///
    /// `data`: `DATA/instances/` and `DATA/templates/` are ours. `seen`: what is seen goes there; when it is full,
    /// checks and watches wait.
    ///
    /// Errors: `Refused`, another agent has this data folder; `Permission`, `DiskFull` and others for the folder.
    pub fn open(
        data: &Path,
        shim: ShimCommand,
        secrets: SecretReader,
        seen: mpsc::Sender<Observation>,
    ) -> Result<LocalNode, WorldError> {
        let cannot = |source: &io::Error| io_error(format!("cannot open the data folder {}", data.display()), source);
        std::fs::create_dir_all(data).map_err(|source| cannot(&source))?;
        // The shims have another working directory.
        let data = data.canonicalize().map_err(|source| cannot(&source))?;
        let path = data.join("world.lock");
        let lock = std::fs::File::options().write(true).create(true).truncate(false).open(path);
        let lock = lock.map_err(|source| cannot(&source))?;
        if rustix::fs::flock(&lock, rustix::fs::FlockOperation::NonBlockingLockExclusive).is_err() {
            let text = format!("another agent has the data folder {}: stop it, or give another folder", data.display());
            return Err(error(WorldErrorKind::Refused, text));
        }
        let providers = Providers::new(data.clone(), shim.clone(), secrets.clone(), seen.clone());
        let inner = Inner {
            files: Files::open(&data, secrets.clone()),
            data,
            checks: Checks::new(seen, providers.containers.clone(), secrets, shim),
            providers,
            barred: Mutex::default(),
            _lock: lock,
        };
        Ok(LocalNode { inner: Arc::new(inner) })
    }

    /// Finds every instance of an earlier life of the agent, in order. Those that are alive are watched from now on;
    /// of the others it is told how they ended.
    ///
    /// Errors: it cannot be read what runs here; an agent that went on would start everything a second time.
    pub async fn adopt(&self) -> Result<Vec<Found>, WorldError> {
        self.inner.providers.adopt().await
    }

    /// Does an action. One at a time for one object; side by side for different ones.
    ///
    /// [`Action::Record`] is not of this world and fails. The password for an [`Action::Pull`] can be in the store, so
    /// the agent calls [`Containers::pull`] for one that has credentials.
    ///
    /// The future is boxed so that all actions are compiled once, here. An `async fn` is compiled in each crate that awaits it.
    #[inline(never)]
    pub fn act<'a>(&'a self, action: &'a Action) -> BoxFuture<'a, Outcome> {
        Box::pin(self.dispatch(action))
    }

    async fn dispatch(&self, action: &Action) -> Outcome {
        let Inner { providers, files, .. } = &*self.inner;
        match action {
            Action::Record { .. } => {
                failed(None, error(WorldErrorKind::Other, "records are written to the store, not to the world"))
            }
            Action::FindDocker { .. } => providers.containers.find().await.into(),
            Action::Pull { image, name, .. } => providers.containers.pull(image, name, async { Ok(None) }).await.into(),
            Action::PrepareData { check } => match providers.data().prepare(check).await {
                Ok(datasets) => Outcome::DataPrepared { datasets },
                Err(error) => failed(None, error),
            },
            Action::Start { instance, incarnation, workload, listen, closed_port, data, at_most_once } => {
                if *at_most_once && let Some(outcome) = providers.earlier_start(instance, *incarnation, workload).await
                {
                    return outcome;
                }
                if let Some(why) = regrow_sys::lock(&self.inner.barred).get(&instance.group) {
                    return failed(None, error(WorldErrorKind::DiskFull, format!("cannot start {instance}: {why}")));
                }
                providers.start(instance, *incarnation, workload, listen.as_ref(), *closed_port, data.as_deref()).await
            }
            Action::Stop { instance, incarnation, signal, grace } => {
                providers.stop(instance, *incarnation, signal, *grace).await
            }
            Action::Disable { socket, commands, .. } => match haproxy::tell(socket, commands).await {
                Ok(()) => Outcome::Loaded { how: notify::by_socket(socket, commands) },
                Err(error) => failed(Stage::Reload, error),
            },
            Action::Install { template, digest, files: set, last_good, check, directory, .. } => {
                files.install(template, *digest, set, *last_good, check, directory).await
            }
            Action::Load { template, digest, tell, probe, directory } => {
                self.load(template, *digest, tell, probe.as_ref(), directory).await
            }
            Action::Restore { template, digest, tell, directory } => match files.restore(template, *digest).await {
                Ok(()) => self.load(template, *digest, tell, None, directory).await,
                Err(error) => failed(Stage::Write, error),
            },
        }
    }

    /// Refuses to start the instances of these groups for lack of room, each with its reason. All other groups may start.
    pub fn bar(&self, groups: BTreeMap<Name, String>) {
        *regrow_sys::lock(&self.inner.barred) = groups;
    }

    /// Kills an instance at once. Its end counts as a crash.
    pub fn kill(&self, instance: &InstanceId) {
        crate::disk_use::kill_instance(&self.inner.data, instance);
    }

    /// Starts a command that runs like an instance.
    pub fn start_one_off(
        &self,
        one_off: OneOff,
        terminal: Option<TerminalSize>,
    ) -> BoxFuture<'_, Result<RunningCommand, WorldError>> {
        Box::pin(self.inner.providers.start_one_off(one_off, terminal))
    }

    /// Removes the containers and secret files of the one-off commands of an earlier agent.
    pub fn remove_old_one_offs(&self) -> BoxFuture<'_, Result<(), WorldError>> {
        Box::pin(self.inner.providers.remove_old_one_offs())
    }

    /// The node's Docker, for images and maintenance.
    pub fn containers(&self) -> &Containers {
        &self.inner.providers.containers
    }

    /// The data of this node's instances.
    pub fn data(&self) -> crate::data::LocalData<'_> {
        self.inner.providers.data()
    }

    /// The addresses of services on this node.
    pub fn links(&self) -> &crate::links::Links {
        &self.inner.providers.links
    }

    async fn load(
        &self,
        template: &Name,
        digest: Digest,
        tell: &Tell,
        probe: Option<&Probe>,
        directory: &str,
    ) -> Outcome {
        let files = &self.inner.files;
        let how = match notify::tell(&self.inner.providers, tell, directory).await {
            Ok(how) => how,
            Err(error) => return failed(Stage::Reload, files.masked(template, digest, directory, error).await),
        };
        if let Some(probe) = probe
            && let Err(error) = probe::prove(probe, directory).await
        {
            return failed(Stage::Probe, files.masked(template, digest, directory, error).await);
        }
        match files.loaded(template, digest).await {
            Ok(()) => Outcome::Loaded { how },
            Err(error) => failed(Stage::Write, error),
        }
    }

    /// Removes what is left of instances and templates that nobody wants any more, as far as it need not stay for people
    /// who ask what became of them. `instances`, `templates`: what is wanted, or still has records. Reads the disk.
    pub fn tidy(&self, instances: &BTreeSet<InstanceId>, templates: &BTreeSet<Name>) {
        crate::secrets::remove_files(&self.inner.providers.memory, |instance, _| !instances.contains(instance));
        crate::tidy::tidy(&self.inner.data, instances, templates);
    }

    /// The slots whose data is on this node, as they were last saved.
    pub fn data_slots(&self) -> io::Result<BTreeMap<InstanceId, Data>> {
        Ok(durable::try_read_json(&self.inner.data.join(DATA_SLOTS))?.unwrap_or_default())
    }

    /// Saves them. Blocks until they are on the disk.
    pub fn save_data_slots(&self, slots: &BTreeMap<InstanceId, Data>) -> io::Result<()> {
        durable::write_json(&self.inner.data.join(DATA_SLOTS), slots)
    }

    /// Runs the checks of these targets and no others; those that have not changed keep their schedule. Call it from
    /// within the runtime.
    pub fn check(&self, targets: Vec<CheckTarget>) {
        self.inner.checks.replace(targets);
    }

    /// Sets how many milliseconds this node's clock is ahead of the cluster's; negative: behind; `None`: unknown.
    pub fn set_clock_offset(&self, ahead_ms: Option<i64>) {
        self.inner.checks.clock.set_offset(ahead_ms);
    }

    /// Whether this node's clock is within `limit` of the cluster's, and a text for people. An unknown offset passes.
    pub fn look_clock(&self, limit: Duration) -> (bool, String) {
        self.inner.checks.clock.look(limit)
    }

    /// The set of a template that is in place, with its contents in the order of its files; `None` when nothing was put
    /// there, or it is not kept. Reads the disk.
    pub fn placed_set(&self, template: &Name) -> Option<(Digest, Vec<Arc<str>>)> {
        self.inner.files.placed_set(template)
    }

    /// The contents of a kept set in the order of its files; `None` when it is not kept, or was changed by hand.
    /// Reads the disk.
    pub fn kept_set(&self, template: &Name, digest: &Digest) -> Option<Vec<Arc<str>>> {
        self.inner.files.kept_set(template, digest)
    }

    /// The resource usage of this node and its instances. Takes a second, in which it measures CPU time.
    pub async fn usage(&self, node: &Name) -> io::Result<NodeUsage> {
        let instances = self.inner.providers.usage().await?;
        crate::usage::node(node, &self.inner.data, instances)
    }

    /// The files that hold an instance's output, the oldest first; empty when it has printed nothing on this node.
    pub fn log_files(&self, instance: &InstanceId) -> Vec<PathBuf> {
        crate::logs::files(&self.inner.providers.logs(instance))
    }

    /// Reads an instance's output from its last `lines` lines on. Reads the disk.
    pub fn logs(&self, instance: &InstanceId, lines: usize) -> io::Result<Reader> {
        Reader::open(&self.inner.providers.logs(instance), lines)
    }

    /// Reads an instance's output from its first line on, without files that were last written to before `since`. Reads
    /// the disk.
    pub fn logs_since(&self, instance: &InstanceId, since: Option<SystemTime>) -> io::Result<Reader> {
        Reader::open_since(&self.inner.providers.logs(instance), since)
    }
}
