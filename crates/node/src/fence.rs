//! Stops the instances of groups with `at_most_one` when the node's lease ends.
//!
//! A watchdog process does that, because the agent itself may be killed or hang. The two share `DATA/fence/`:
//!
//! | file | content |
//! |---|---|
//! | `instances.json` | the instances, and how each is stopped |
//! | `deadline` | the end of the lease: milliseconds since the boot, 8 bytes. Overwritten in place, which a full disk allows |
//! | `lock` | locked by the watchdog |

use crate::provider::docker;
use crate::provider::process::record::Folder;
use crate::{ShimCommand, durable, signal};
use nix::sys::signal::Signal;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::ProcessId;
use regrow_model::{InstanceId, spec};
use regrow_sys::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// First argument of the watchdog.
pub(crate) const WATCHDOG: &str = "fence";
const INSTANCES: &str = "fence/instances.json";
const DEADLINE: &str = "fence/deadline";
const LOCK: &str = "fence/lock";
/// Time between two checks by the watchdog.
const POLL: Duration = Duration::from_millis(200);
/// The watchdog ends this long after the last SIGKILL was due. An agent that renews the lease starts another one.
const LINGER: Duration = Duration::from_secs(120);

type Fenced = BTreeMap<InstanceId, spec::Stop>;

/// The agent's side. Cheap to clone.
#[derive(Clone)]
pub struct Fence(Arc<Mutex<State>>);

struct State {
    data: PathBuf,
    shim: ShimCommand,
    /// `None`: the file is still that of the previous agent.
    instances: Option<Fenced>,
    deadline_ms: u64,
    watchdog: Option<Child>,
}

impl Fence {
    /// The fence of a data folder. Nothing is written yet.
    pub fn new(data: PathBuf, shim: ShimCommand) -> Fence {
        Fence(Arc::new(Mutex::new(State { data, shim, instances: None, deadline_ms: 0, watchdog: None })))
    }

    /// Sets the instances to stop. Call it before they start.
    pub fn cover(&self, instances: Fenced) -> io::Result<()> {
        let mut state = lock(&self.0);
        if state.instances.as_ref() == Some(&instances) {
            return Ok(());
        }
        let path = state.data.join(INSTANCES);
        if instances.is_empty() {
            durable::remove(&path)?;
        } else {
            std::fs::create_dir_all(regrow_sys::file::folder_of(&path))?;
            state.write_deadline()?;
            durable::write_json(&path, &instances)?;
            state.start_watchdog()?;
        }
        state.instances = Some(instances);
        Ok(())
    }

    /// Refuses the start of an instance with `at_most_one` that the watchdog could not stop.
    pub fn check(&self, id: &InstanceId, is_container: bool) -> Result<(), WorldError> {
        let (kind, text) = if !lock(&self.0).instances.as_ref().is_some_and(|covered| covered.contains_key(id)) {
            (WorldErrorKind::Other, "`at_most_one`: cannot start the watchdog; the agent's log says why")
        } else if is_container && !rustix::process::geteuid().is_root() {
            (WorldErrorKind::Permission, "`at_most_one` needs an agent that runs as root to stop containers")
        } else {
            return Ok(());
        };
        Err(WorldError { kind, text: text.to_owned() })
    }

    /// Whether the watchdog is to stop an instance now.
    pub fn is_stopping(&self, id: &InstanceId) -> bool {
        let state = lock(&self.0);
        state.instances.as_ref().is_some_and(|covered| covered.contains_key(id))
            && state.deadline_ms <= millis_since_boot()
    }

    /// The lease lasts at least `left` from now on.
    pub fn extend(&self, left: Duration) -> io::Result<()> {
        let mut state = lock(&self.0);
        state.deadline_ms = millis_since_boot().saturating_add(u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
        if state.data.join(INSTANCES).exists() {
            state.write_deadline()?;
            state.start_watchdog()?;
        }
        Ok(())
    }
}

impl State {
    fn write_deadline(&self) -> io::Result<()> {
        open(&self.data.join(DEADLINE))?.write_all_at(&self.deadline_ms.to_le_bytes(), 0)
    }

    /// Starts a watchdog, unless one runs. That of the previous agent counts.
    fn start_watchdog(&mut self) -> io::Result<()> {
        let is_running = self.watchdog.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)));
        if is_running || open(&self.data.join(LOCK))?.try_lock().is_err() {
            return Ok(());
        }
        let mut command = Command::new(&self.shim.program);
        command.args(&self.shim.arguments).arg(WATCHDOG).arg(&self.data).env_clear().current_dir("/");
        self.watchdog = Some(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        Ok(())
    }
}

/// The body of the watchdog. It ends when there is nothing left to stop.
pub(crate) fn watchdog(data: &Path) -> ExitCode {
    signal::ignore_all_that_end();
    let _ = rustix::process::setsid();
    let Ok(_lock) = open(&data.join(LOCK)).and_then(|file| file.lock().map(|()| file)) else {
        return ExitCode::FAILURE;
    };
    let mut asked = BTreeSet::new();
    while let Some(instances) = durable::read_json::<Fenced>(&data.join(INSTANCES)) {
        let deadline = std::fs::read(data.join(DEADLINE)).ok().and_then(|bytes| bytes.try_into().ok());
        let overdue =
            millis_since_boot().checked_sub(deadline.map_or(0, u64::from_le_bytes)).map(Duration::from_millis);
        if let Some(overdue) = overdue {
            for (process, stop) in instances.iter().filter_map(|(id, stop)| Some((running(data, id)?, stop))) {
                if overdue >= stop.grace.0 {
                    let _ = signal::send_group(process, Signal::SIGKILL);
                } else if asked.insert(process) {
                    let _ = signal::send_group(process, signal::named(&stop.signal).unwrap_or(Signal::SIGTERM));
                }
            }
            if instances.values().all(|stop| overdue > stop.grace.0 + LINGER) {
                break;
            }
        }
        std::thread::sleep(POLL);
    }
    ExitCode::SUCCESS
}

/// Unlike the monotonic clock, it goes on while the machine is suspended.
fn millis_since_boot() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    u64::try_from(now.tv_sec * 1_000 + now.tv_nsec / 1_000_000).unwrap_or(0)
}

/// The first process of an instance, if it runs.
pub(crate) fn running(data: &Path, id: &InstanceId) -> Option<ProcessId> {
    let folder = Folder::of(data, id);
    folder.state().ok().flatten().and_then(|state| state.alive()).or_else(|| docker::record::process(&folder))
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).open(path)
}
