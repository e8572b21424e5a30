//! The process of etcd that is this node's member of the store.

use super::super::{OWN_PROGRAM, StopReason};
use super::etcd::{self, BindScope, FOLDER, MemberOrder};
use crate::config::Settings;
use crate::quota::Quota;
use regrow_backoff::Backoff;
use regrow_client::exit::Failure;
use regrow_model::desired::StoreMember;
use regrow_model::process::ProcessId;
use regrow_model::{Action, Handle, InstanceId, Name, Observation, Outcome, Workload, observed};
use regrow_node::{LocalNode, ShimCommand};
use regrow_store::{RangeRequest, Store};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;

/// Time to stop in order; etcd hands over its leadership.
const GRACE: Duration = Duration::from_secs(10);
/// The pause before the first restart; it doubles up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A process that has run for so long was not broken from the start.
const STEADY: Duration = Duration::from_secs(60);

/// A member that has ended so often in a row, each time right after its start, is damaged. That takes 15 s.
const CRASHES_MAX: u32 = 5;

/// How long the store may take to answer: somewhat longer than etcd takes to find that it has no majority.
const ANSWER_MAX: Duration = Duration::from_secs(8);

/// How long etcd may take to write a snapshot, and the time that it gets afterwards to note that in its log.
const SNAPSHOT_MAX: Duration = Duration::from_secs(60);
const SNAPSHOT_NOTED: Duration = Duration::from_secs(2);

/// How long a node that leaves waits until its member is replaced.
const REPLACED_MAX: Duration = Duration::from_secs(10);
/// How long a node waits, when everything stops, until the others need the store no more.
const OTHERS_MAX: Duration = Duration::from_secs(60);

/// The member of this node; a handle is cheap to clone.
#[derive(Clone)]
pub(crate) struct MemberProcess(Arc<Mutex<Inner>>);

struct Inner {
    data: PathBuf,
    quota: Quota,
    bind_scope: BindScope,
    ordered: Option<MemberOrder>,
    /// Opened when there is a member.
    world: Option<(LocalNode, mpsc::Receiver<Observation>)>,
    /// The process that runs, or ran last.
    incarnation: u64,
    started: Option<Instant>,
    process: Option<ProcessId>,
    error: Option<String>,
    /// Its data is gone.
    is_lost: bool,
    /// Ends in a row, each before it was steady.
    crashes: u32,
    /// A flag of etcd for the next start only.
    next_flag: Option<&'static str>,
    pause: Duration,
    retry_at: Instant,
}

/// When the member stops with its agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It goes on.
    Never,
    /// When another node has taken its place.
    Replaced,
    /// When no other agent needs the store.
    Last,
}

impl From<&StopReason> for Stop {
    fn from(ending: &StopReason) -> Stop {
        match ending {
            StopReason::Left => Stop::Never,
            StopReason::Removed => Stop::Replaced,
            StopReason::Halted => Stop::Last,
        }
    }
}

impl MemberProcess {
    /// Finds the member of this data folder, and starts it if it does not run.
    pub(crate) async fn open(data: &Path, settings: &Settings) -> Result<MemberProcess, Failure> {
        let ordered = etcd::noted(data)?;
        let mut inner = Inner {
            data: data.to_owned(),
            quota: settings.quota,
            bind_scope: if settings.is_behind_nat { BindScope::AllAddresses } else { BindScope::NodeAddress },
            ordered,
            world: None,
            incarnation: 0,
            started: None,
            process: None,
            error: None,
            is_lost: false,
            crashes: 0,
            next_flag: None,
            pause: PAUSE,
            retry_at: Instant::now(),
        };
        inner.look().await;
        Ok(MemberProcess(Arc::new(Mutex::new(inner))))
    }

    /// Makes the process that of this member, with its cluster's token; `None`: there is none any more.
    pub(super) async fn run_as(&self, wanted: Option<(&StoreMember, &str)>) {
        let mut inner = self.0.lock().await;
        let wanted = wanted.map(|(member, token)| MemberOrder { member: member.clone(), token: token.to_owned() });
        if inner.ordered != wanted {
            inner.replace(wanted).await;
        }
        inner.look().await;
    }

    /// Whether it runs, and `keys/ca.pem` or `keys/ca.crl` has changed since it started.
    pub(super) async fn has_old_authorities(&self) -> bool {
        let inner = self.0.lock().await;
        inner.started.is_some() && etcd::has_old_authorities(&inner.data)
    }

    /// Its process, while it runs.
    pub(super) async fn id(&self) -> Option<ProcessId> {
        let inner = self.0.lock().await;
        inner.process.filter(|_| inner.started.is_some())
    }

    /// Stops it; the next look starts it.
    pub(super) async fn restart(&self) {
        self.0.lock().await.stop().await;
    }

    /// Restarts it as the only member, with all that it has.
    ///
    /// `--force-new-cluster` can drop the last entries of the log although the database has them. New members that replayed this
    /// log would have other keys and revisions. So a snapshot comes first: the log then starts there, and they get the database.
    pub(super) async fn go_on_alone(&self) -> Result<(), String> {
        let mut inner = self.0.lock().await;
        let ordered = inner.ordered.clone().ok_or("this node has no member")?;
        inner.restart_with(Some("--snapshot-count=1")).await;
        let start = Instant::now();
        while !etcd::has_snapshot(&inner.data, &ordered) {
            if start.elapsed() > SNAPSHOT_MAX {
                inner.restart_with(None).await;
                return Err("etcd has written no snapshot of its log".to_owned());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        tokio::time::sleep(SNAPSHOT_NOTED).await;
        inner.restart_with(Some("--force-new-cluster")).await;
        Ok(())
    }

    /// Whether it has been part of the store.
    pub(super) async fn has_run(&self) -> bool {
        self.0.lock().await.ordered.as_ref().is_some_and(|ordered| ordered.member.has_run)
    }

    /// Its address for clients.
    pub(super) async fn client(&self) -> Option<String> {
        self.0.lock().await.ordered.as_ref().map(|ordered| ordered.member.client.clone())
    }

    /// The limit of its files.
    pub(super) async fn quota(&self) -> Quota {
        self.0.lock().await.quota
    }

    /// For people and for `regrow store replicate`.
    pub(super) async fn status(&self) -> Option<observed::StoreMember> {
        let inner = self.0.lock().await;
        let MemberOrder { member, token } = inner.ordered.clone()?;
        let is_damaged = member.has_run && inner.crashes >= CRASHES_MAX && inner.started.is_none();
        let awaits_restart = inner.started.is_some() && etcd::has_old_authorities(&inner.data);
        let (error, is_lost) = (inner.error.clone(), inner.is_lost || is_damaged);
        Some(observed::StoreMember { member, token, error, is_lost, awaits_restart })
    }

    /// For an agent that ends.
    pub(crate) async fn end(&self, stop: Stop, store: &dyn Store, node: &Name) {
        let mut inner = self.0.lock().await;
        if inner.ordered.is_none() {
            return;
        }
        let (wait, prefix) = match stop {
            Stop::Never => return,
            Stop::Replaced => (REPLACED_MAX, regrow_model::Key::StoreMembers.to_string()),
            Stop::Last => (OTHERS_MAX, regrow_model::key::AGENTS.to_owned()),
        };
        let needed = |kv: &regrow_store::KeyValue| match stop {
            Stop::Replaced => {
                let record = serde_json::from_slice::<regrow_model::desired::StoreMembers>(&kv.value);
                record.is_ok_and(|record| record.members.iter().any(|member| member.node == *node))
            }
            Stop::Never | Stop::Last => true,
        };
        let over = async {
            // Without an answer too few members run already.
            while let Ok(Ok(found)) =
                tokio::time::timeout(ANSWER_MAX, store.range(RangeRequest::prefix(prefix.clone()))).await
            {
                if !found.kvs.iter().any(needed) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        let _ = tokio::time::timeout(wait, over).await;
        inner.stop().await;
    }
}

impl Inner {
    /// Takes in how the process ended, and starts it if it is to run and does not.
    async fn look(&mut self) {
        let Some(ordered) = self.ordered.clone() else { return };
        if self.world.is_none() {
            match self.open_world().await {
                Ok(()) => {}
                Err(error) => return self.failed(error),
            }
        }
        let Some((world, seen)) = &mut self.world else { return };
        let mut ended = None;
        while let Ok(observation) = seen.try_recv() {
            if let Observation::Exited { incarnation, exit, .. } = observation
                && incarnation == self.incarnation
                && self.started.is_some()
            {
                ended = Some(exit);
            }
        }
        if let Some(exit) = ended {
            if self.started.take().is_some_and(|started| started.elapsed() > STEADY) {
                (self.pause, self.crashes) = (PAUSE, 0);
            }
            self.crashes = self.crashes.saturating_add(1);
            let why = etcd::last_error(&exit.tail).map(|why| format!(": {why}")).unwrap_or_default();
            let logs = world.log_files(&instance()).pop().map(|path| format!("; see {}", path.display()));
            return self.failed(format!("etcd {exit}{why}{}", logs.unwrap_or_default()));
        }
        if self.started.is_some() || Instant::now() < self.retry_at {
            return;
        }
        // Made by etcd at its first start.
        let data = etcd::data_folder(&self.data.join(FOLDER), &ordered).join("member");
        self.is_lost = ordered.member.has_run && !data.exists();
        if self.is_lost {
            return self.failed(format!("its data is gone: there is no {}", data.display()));
        }
        let mut process = match etcd::process(&self.data, self.quota, self.bind_scope, &ordered) {
            Ok(process) => process,
            Err(error) => return self.failed(error.to_string()),
        };
        process.command.extend(self.next_flag.map(str::to_owned));
        let Some((world, _)) = &self.world else { return };
        let start = Action::Start {
            instance: instance(),
            incarnation: self.incarnation + 1,
            workload: Box::new(Workload::Process(process)),
            listen: None,
            closed_port: None,
            data: None,
            at_most_once: false,
        };
        match world.act(&start).await {
            Outcome::Started { handle, .. } => {
                self.process = handle.process();
                self.incarnation += 1;
                self.started = Some(Instant::now());
                self.error = None;
                tracing::info!("started etcd as the store's member {}", ordered.member.name);
            }
            Outcome::Failed { error, .. } => {
                let hint = "; on Debian the package is etcd-server";
                let hint = if etcd::is_installed() { "" } else { hint };
                self.failed(format!("{error}{hint}"));
            }
            other => self.failed(format!("unexpected outcome of a start: {other:?}")),
        }
    }

    async fn restart_with(&mut self, flag: Option<&'static str>) {
        self.stop().await;
        (self.next_flag, self.retry_at) = (flag, Instant::now());
        self.look().await;
        self.next_flag = None;
    }

    fn failed(&mut self, why: String) {
        if self.error.as_ref() != Some(&why) {
            tracing::error!("the store's member on this node does not run: {why}");
        }
        self.error = Some(why);
        self.started = None;
        self.retry_at = Instant::now() + self.pause;
        self.pause = Backoff::new(PAUSE, PAUSE_MAX).following(self.pause);
    }

    async fn open_world(&mut self) -> Result<(), String> {
        let folder = self.data.join(FOLDER);
        let make = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder);
        make.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
        let (sender, seen) = mpsc::channel(16);
        let shim = ShimCommand { program: OWN_PROGRAM.into(), arguments: vec!["shim".into()] };
        let world = LocalNode::open(&folder, shim, Default::default(), sender).map_err(|error| error.to_string())?;
        for found in world.adopt().await.map_err(|error| error.to_string())? {
            self.incarnation = found.incarnation;
            self.started = found.handle.is_some().then(Instant::now);
            self.process = found.handle.and_then(Handle::process);
        }
        self.world = Some((world, seen));
        Ok(())
    }

    /// Another member than before, or none. The data of the one before stays: it may be the last copy.
    async fn replace(&mut self, wanted: Option<MemberOrder>) {
        let same = |a: &MemberOrder, b: &MemberOrder| a.member.name == b.member.name && a.token == b.token;
        if let (Some(before), Some(wanted)) = (&self.ordered, &wanted)
            && same(before, wanted)
        {
            // The member's settings for its first start may have changed, or it has joined the store since.
            if let Err(error) = etcd::note(&self.data.join(FOLDER), wanted) {
                return self.failed(format!("cannot note the member: {error}"));
            }
            self.ordered = Some(wanted.clone());
            return;
        }
        self.stop().await;
        let folder = self.data.join(FOLDER);
        let result = match &wanted {
            Some(wanted) => etcd::begin(&folder, wanted),
            None => etcd::forget(&folder),
        };
        if let Err(error) = result {
            return self.failed(format!("cannot write to {}: {error}", folder.display()));
        }
        (self.ordered, self.error, self.is_lost) = (wanted, None, false);
        (self.pause, self.retry_at, self.crashes) = (PAUSE, Instant::now(), 0);
    }

    async fn stop(&mut self) {
        let Some((world, _)) = &self.world else { return };
        if self.started.take().is_none() {
            return;
        }
        let (instance, incarnation) = (instance(), self.incarnation);
        let stop = Action::Stop { instance, incarnation, signal: "TERM".to_owned(), grace: GRACE };
        match world.act(&stop).await {
            Outcome::Failed { error, .. } => tracing::error!("cannot stop the store's member: {error}"),
            _ => tracing::info!("the store's member on this node has stopped"),
        }
    }
}

/// The process as the shim knows it.
fn instance() -> InstanceId {
    InstanceId { group: Name::new("store").expect("a name"), slot: 0 }
}
