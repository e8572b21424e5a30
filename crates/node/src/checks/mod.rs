//! Running the checks of this node's endpoints.
//!
//! One task for each check of each endpoint, none of which has a thread. The first run is at once, because a new
//! endpoint waits for it; the second is moved by a share of the interval that the check's name gives, so that a hundred
//! checks that began together do not go on together. Every result is an [`Observation::Checked`].

mod clock;
pub(crate) mod protocol;
pub(crate) mod registered;
pub(crate) mod request;
mod sandboxed;
pub(crate) mod site;
mod start;

use crate::probe;
use crate::provider::ShimCommand;
use crate::provider::docker::Containers;
use crate::release::Release;
use crate::secrets::SecretReader;
use clock::Clock;
use regrow_http::Target;
use regrow_model::app::StartChecks;
use regrow_model::plan::CheckTarget;
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::sandbox::Sandbox;
use regrow_model::secret::SecretVersion;
use regrow_model::spec::protocol::Protocol;
use regrow_model::spec::{Check, CheckKind};
use regrow_model::{Digest, InstanceId, Name, Observation};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// An endpoint that has not been healthy yet is checked this often, or at its interval where that is shorter.
const STARTING_INTERVAL: Duration = Duration::from_millis(100);
/// Most connections that checks have open at a time: a slow network must not use up the agent's open files.
const CONNECTIONS_MAX: usize = 256;
/// Most scripts that start at a time: each is a process.
const SCRIPTS_MAX: usize = 16;
/// A script that runs for longer waits for something, and no longer counts. Otherwise a few that hang would hold up all others.
const SCRIPT_COUNTS_FOR: Duration = Duration::from_millis(250);
/// Interval of commands inside a container that starts: each costs Docker much more than a connection does.
const STARTING_EXEC_INTERVAL: Duration = Duration::from_millis(500);

/// The running checks of one node.
#[derive(Debug)]
pub(crate) struct Checks {
    shared: Arc<Shared>,
    pub(crate) clock: Arc<Clock>,
    running: Mutex<BTreeMap<Id, Running>>,
}

/// One check of one life of one endpoint.
type Id = (Name, InstanceId, u64, String);

#[derive(Debug)]
struct Running {
    what: What,
    pace: Arc<Pace>,
    task: JoinHandle<()>,
}

/// All that a check depends on but its pace.
#[derive(Clone, Debug, PartialEq)]
struct What {
    check: Check,
    address: String,
    port: u16,
    directory: String,
    user: Option<String>,
    sandbox: Option<Sandbox>,
    secrets: Vec<SecretVersion>,
    paths: Vec<String>,
    start_checks: Option<StartChecks>,
}

impl What {
    /// The group's user, if a script runs with fewer permissions although its check does not ask for that.
    fn inherited_user(&self) -> Option<&str> {
        self.user.as_deref().filter(|user| self.check.user.is_none() && !matches!(*user, "root" | "0"))
    }
}

/// Whether the endpoint is starting, which makes its checks faster.
#[derive(Debug)]
struct Pace {
    starting: AtomicBool,
    changed: Notify,
}

/// The resources that all checks share.
#[derive(Debug)]
struct Shared {
    seen: mpsc::Sender<Observation>,
    containers: Arc<Containers>,
    secrets: SecretReader,
    shim: ShimCommand,
    room: Limits,
}

#[derive(Debug)]
struct Limits {
    connections: Semaphore,
    scripts: Semaphore,
}

impl Limits {
    fn new() -> Limits {
        Limits { connections: Semaphore::new(CONNECTIONS_MAX), scripts: Semaphore::new(SCRIPTS_MAX) }
    }

    /// Runs a check when there is room. Its time begins then: a busy agent is no failing endpoint.
    async fn run<T>(&self, is_script: bool, check: impl Future<Output = T>) -> T {
        // The semaphores are never closed.
        let permit = if is_script { &self.scripts } else { &self.connections }.acquire().await;
        let mut check = std::pin::pin!(check);
        if is_script {
            match tokio::time::timeout(SCRIPT_COUNTS_FOR, &mut check).await {
                Ok(result) => return result,
                Err(_) => drop(permit),
            }
        }
        check.await
    }
}

impl Checks {
    pub(crate) fn new(
        seen: mpsc::Sender<Observation>,
        containers: Arc<Containers>,
        secrets: SecretReader,
        shim: ShimCommand,
    ) -> Checks {
        let shared = Arc::new(Shared { seen, containers, secrets, shim, room: Limits::new() });
        Checks { shared, clock: Arc::default(), running: Mutex::default() }
    }

    /// Runs the checks of these targets and no others. Those that have not changed keep their schedule.
    pub(crate) fn replace(&self, targets: Vec<CheckTarget>) {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let mut wanted = BTreeMap::new();
        for target in targets {
            for check in target.checks.iter().filter(|check| !check.is_process()) {
                let id = (target.service.clone(), target.instance.clone(), target.incarnation, check.label());
                let what = What {
                    check: check.clone(),
                    address: target.address.clone(),
                    port: check.port.unwrap_or(target.port),
                    directory: target.directory.clone(),
                    user: check.user.clone().or_else(|| target.user.clone()),
                    sandbox: target.sandbox.clone(),
                    secrets: target.secrets.clone(),
                    paths: target.paths.clone(),
                    start_checks: target.start_checks.clone().filter(|_| check.port.is_none()),
                };
                // A database opens its ports one after the other, and its user has no say in them.
                let is_managed = target.sandbox.as_ref().is_some_and(|sandbox| sandbox.app.is_managed);
                let starting_pid = if is_managed { None } else { target.starting_pid };
                wanted.insert(id, (what, target.starting, starting_pid));
            }
        }
        running.retain(|id, known| {
            let keep = wanted.get(id).is_some_and(|(what, ..)| *what == known.what);
            if !keep {
                known.task.abort();
            }
            keep
        });
        for (id, (what, starting, pid)) in wanted {
            match running.get(&id) {
                Some(known) => known.pace.set(starting),
                None => {
                    running.insert(id.clone(), self.begin(id, what, starting, pid));
                }
            }
        }
    }

    fn begin(&self, id: Id, what: What, starting: bool, pid: Option<u32>) -> Running {
        let pace = Arc::new(Pace { starting: AtomicBool::new(starting), changed: Notify::new() });
        let task = tokio::spawn(run(id, what.clone(), pid, pace.clone(), self.shared.clone(), self.clock.clone()));
        Running { what, pace, task }
    }
}

impl Drop for Checks {
    fn drop(&mut self) {
        let running = self.running.get_mut().unwrap_or_else(PoisonError::into_inner);
        running.values().for_each(|known| known.task.abort());
    }
}

impl Pace {
    fn set(&self, starting: bool) {
        if self.starting.swap(starting, Ordering::Relaxed) != starting {
            self.changed.notify_one();
        }
    }

    fn interval(&self, check: &Check) -> Duration {
        let interval = check.interval.0.max(regrow_model::limits::CHECK_INTERVAL_MIN);
        let starting =
            if matches!(check.kind(), CheckKind::Exec(_)) { STARTING_EXEC_INTERVAL } else { STARTING_INTERVAL };
        if self.starting.load(Ordering::Relaxed) { interval.min(starting) } else { interval }
    }

    /// Waits until the next run is due; gives when that is.
    async fn next(&self, check: &Check, last: Instant, moved: Duration) -> Instant {
        loop {
            let due = last + self.interval(check).saturating_sub(moved);
            let mut changed = std::pin::pin!(self.changed.notified());
            let mut over = std::pin::pin!(tokio::time::sleep_until(due));
            let is_due = std::future::poll_fn(|context| {
                if over.as_mut().poll(context).is_ready() {
                    return std::task::Poll::Ready(true);
                }
                changed.as_mut().poll(context).map(|()| false)
            });
            if is_due.await {
                // A run that took long is not made up for.
                return due.max(Instant::now() - self.interval(check));
            }
        }
    }
}

async fn run(id: Id, what: What, starting_pid: Option<u32>, pace: Arc<Pace>, shared: Arc<Shared>, clock: Arc<Clock>) {
    let (service, instance, incarnation, label) = id;
    let look = Probe::of(&what, &instance, clock);
    let release = what.paths.iter().chain([&what.directory]).find_map(|path| Release::around(path));
    // A share of the interval from 0 to a half, always the same for the same check.
    let share = Digest::of_json(&(&service, &instance, &label)).number() % 512;
    let mut begun_at = Instant::now();
    let mut moved = pace.interval(&what.check).mul_f64(share as f64 / 1024.0);
    let mut listeners = start::ListenerSearch::new();
    loop {
        let is_script = matches!(look, Probe::Script { .. } | Probe::Exec(_));
        let result = shared.room.run(is_script, look.once(&what, &shared, &instance, incarnation)).await;
        if let Some((passing, mut output)) = result {
            if let Some(pid) = starting_pid
                && !passing
                && pace.starting.load(Ordering::Relaxed)
                && matches!(look, Probe::Http(_) | Probe::Tcp(_))
                && let Some(finding) = listeners.finding(pid, &what.address, what.port).await
            {
                output = format!("{output}; {finding}");
            }
            let observation = Observation::Checked {
                service: service.clone(),
                instance: instance.clone(),
                incarnation,
                check: label.clone(),
                passing,
                output: shared.secrets.masked(output, what.secrets.clone(), release.clone()).await,
            };
            if shared.seen.send(observation).await.is_err() {
                return;
            }
        }
        begun_at = pace.next(&what.check, begun_at, std::mem::take(&mut moved)).await;
    }
}

/// How one check looks, made ready.
enum Probe {
    Http(Target),
    Tcp(String),
    Script {
        command: Vec<String>,
        environment: [(&'static str, String); 3],
    },
    /// A command inside a container.
    Exec(Vec<String>),
    /// As Docker reports it.
    Health,
    Protocol(Protocol),
    Clock {
        clock: Arc<Clock>,
        limit: Duration,
    },
    /// It can never pass.
    Never(String),
}

impl Probe {
    fn of(what: &What, instance: &InstanceId, clock: Arc<Clock>) -> Probe {
        match what.check.kind() {
            CheckKind::Http(url) if url.contains("://") => Target::url(url).map_or_else(Probe::Never, Probe::Http),
            CheckKind::Http(path) => {
                Target::endpoint(&what.address, what.port, path).map_or_else(Probe::Never, Probe::Http)
            }
            CheckKind::Tcp => Probe::Tcp(regrow_http::authority(&what.address, what.port)),
            CheckKind::Script(command) => Probe::Script {
                command: command.to_vec(),
                environment: [
                    ("ADDRESS", what.address.clone()),
                    ("PORT", what.port.to_string()),
                    ("INSTANCE", instance.to_string()),
                ],
            },
            CheckKind::Exec(command) => Probe::Exec(command.to_vec()),
            CheckKind::Health => Probe::Health,
            CheckKind::Protocol(protocol) => Probe::Protocol(protocol),
            CheckKind::Clock(limit) => Probe::Clock { clock, limit: limit.0 },
            CheckKind::Process => Probe::Never("the end of the process is watched, not checked".to_owned()),
        }
    }

    /// Whether it has passed, and what it said; `None`: it cannot be run now, which says nothing of the instance.
    async fn once(
        &self,
        what: &What,
        Shared { containers, shim, .. }: &Shared,
        instance: &InstanceId,
        incarnation: u64,
    ) -> Option<(bool, String)> {
        if containers.is_paused(instance, incarnation) {
            return Some((false, "its container is paused".to_owned()));
        }
        let timeout = what.check.timeout.0.min(what.check.interval.0);
        let unreachable = || containers.why_unreachable(instance, incarnation);
        Some(match self {
            Probe::Http(target) => match probe::check_http(target, &what.check.headers, timeout).await {
                (false, said) => (false, unreachable().unwrap_or(said)),
                passed => passed,
            },
            Probe::Tcp(address) => match unreachable() {
                Some(why) => (false, why),
                None => match (probe::check_tcp(address, timeout).await, &what.start_checks) {
                    ((true, _), Some(checks)) => start::run(checks, address, containers, instance, incarnation).await?,
                    (result, _) => result,
                },
            },
            Probe::Script { command, environment } if let Some(sandbox) = &what.sandbox => {
                sandboxed::run(shim, sandbox, command, &what.directory, environment, timeout).await
            }
            Probe::Script { command, environment } => {
                let result = match what.user.as_deref() {
                    Some(UNPRIVILEGED_USER) if rustix::process::geteuid().is_root() => {
                        sandboxed::run_unprivileged(shim, command, &what.directory, environment, timeout).await
                    }
                    user => probe::check_exec(command, &what.directory, environment, user, timeout).await,
                };
                match result {
                    (false, said) if let Some(user) = what.inherited_user() => {
                        (false, format!("as {user} (for root, add `user: root` to the check): {said}"))
                    }
                    result => result,
                }
            }
            Probe::Exec(command) => containers.exec(instance, incarnation, command, timeout).await?,
            Probe::Health => containers.health(instance, incarnation).await?,
            Probe::Protocol(protocol) => {
                match protocol::look(protocol, &what.address, what.port, &what.directory, timeout).await {
                    // `unreachable` knows only TCP listeners.
                    (false, said) if !matches!(protocol, Protocol::Udp(_) | Protocol::Dns(_)) => {
                        (false, unreachable().unwrap_or(said))
                    }
                    result => result,
                }
            }
            Probe::Clock { clock, limit } => clock.look(*limit),
            Probe::Never(why) => (false, why.clone()),
        })
    }
}
