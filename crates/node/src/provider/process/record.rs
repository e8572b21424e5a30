//! An instance's files on disk: `DATA/instances/<id>/`.
//!
//! | file | written by | what |
//! |---|---|---|
//! | `lock` | shim | locked (flock) for the shim's life, so that there are never two for one slot |
//! | `state.json` | shim | [`State`]: the incarnation and its processes, once the process exists |
//! | `exit.json` | shim | [`Ended`]: how that incarnation ended |
//! | `stop.json` | agent | [`Stopping`]: a stop is under way, and until when it is graceful |
//! | `swept` | shim | the number of the incarnation that has ended and left no process behind |
//! | `shim.log` | shim | nothing, unless the shim itself fails |
//! | `logs/` | shim | the instance's output: [`crate::logs`] |

use crate::clock::now;
use crate::durable;
use regrow_model::process::{Exit, Process, ProcessId};
use regrow_model::{InstanceId, Time};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

/// The folder of one instance.
#[derive(Clone, Debug)]
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// The folder of `instance` in an agent's data folder.
    pub(crate) fn of(data: &Path, instance: &InstanceId) -> Folder {
        Folder(data.join("instances").join(instance.to_string()))
    }

    /// The folder at `path`.
    pub(crate) fn at(path: PathBuf) -> Folder {
        Folder(path)
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// The shim's lock.
    pub(crate) fn lock(&self) -> PathBuf {
        self.0.join("lock")
    }

    /// Where the instance's output goes.
    pub(crate) fn logs(&self) -> PathBuf {
        self.0.join("logs")
    }

    /// Where the shim's own last words go.
    pub(crate) fn shim_log(&self) -> PathBuf {
        self.0.join("shim.log")
    }

    /// [`State`].
    pub(crate) fn state_file(&self) -> PathBuf {
        self.0.join("state.json")
    }

    /// Says that a life left nothing behind.
    pub(crate) fn swept_file(&self) -> PathBuf {
        self.0.join("swept")
    }

    /// [`Ended`].
    pub(crate) fn exit_file(&self) -> PathBuf {
        self.0.join("exit.json")
    }

    /// [`Stopping`].
    pub(crate) fn stop_file(&self) -> PathBuf {
        self.0.join("stop.json")
    }

    /// The state; `None` when nothing has run in the slot. An error says nothing about what runs there.
    pub(crate) fn state(&self) -> io::Result<Option<State>> {
        durable::try_read_json(&self.state_file())
    }

    /// Whether the shim of `incarnation` has seen to it that nothing is left of it.
    pub(crate) fn is_swept(&self, incarnation: u64) -> bool {
        std::fs::read_to_string(self.swept_file()).is_ok_and(|text| text == incarnation.to_string())
    }

    /// How `incarnation` ended, when its shim noted it.
    pub(crate) fn exit_of(&self, incarnation: u64) -> Option<Exit> {
        let ended: Ended = durable::Reserved::read(&self.exit_file())?;
        (ended.incarnation == incarnation).then_some(ended.exit)
    }

    /// Whether a stop of `incarnation` is under way, and its grace not over.
    pub(crate) fn is_polite(&self, incarnation: u64) -> bool {
        let stopping: Option<Stopping> = durable::read_json(&self.stop_file());
        stopping.filter(|stopping| stopping.incarnation == incarnation).is_some_and(|stopping| {
            match stopping.polite_until_monotonic {
                Some(until) => crate::supervisor::monotonic_millis() < until,
                None => now() < stopping.polite_until,
            }
        })
    }
}

/// The life that a slot is in, or was in last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    /// The life.
    pub(crate) incarnation: u64,
    /// The instance's process, which leads its group.
    pub(crate) process: ProcessId,
    /// The shim, which leads the session that all of this runs in.
    pub(crate) shim: ProcessId,
    /// `/proc/sys/kernel/random/boot_id`: process ids say nothing about another boot.
    pub(crate) boot: String,
}

impl State {
    /// The process, when it is alive.
    pub(crate) fn alive(&self) -> Option<ProcessId> {
        (self.is_of_this_boot() && crate::proc::is_alive(self.process)).then_some(self.process)
    }

    /// Whether its ids mean anything. They do where nobody can say which boot this is.
    pub(crate) fn is_of_this_boot(&self) -> bool {
        !crate::proc::boot().is_ok_and(|boot| boot != self.boot)
    }
}

/// How a life ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ended {
    /// The life.
    pub(crate) incarnation: u64,
    /// How.
    pub(crate) exit: Exit,
}

/// A stop under way. Members of the group that outlive its first process are left in peace until it is not polite
/// any more; without a stop they are killed at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stopping {
    /// The life.
    pub(crate) incarnation: u64,
    /// When SIGKILL is due.
    pub(crate) polite_until: Time,
    /// The same by the monotonic clock, milliseconds, for who knows it: the other one may be set meanwhile.
    #[serde(default)]
    pub(crate) polite_until_monotonic: Option<u64>,
}

/// The agent's request to a shim, on its standard input.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    /// The slot.
    pub(crate) instance: InstanceId,
    /// The incarnation.
    pub(crate) incarnation: u64,
    /// [`Folder::path`].
    pub(crate) folder: PathBuf,
    /// Arguments that lead to the shim's own subcommand.
    pub(crate) leading: Vec<String>,
    /// The process to run.
    pub(crate) process: Process,
    /// The values to mask in its output.
    pub(crate) secrets: Vec<String>,
}

/// A shim's response, as one line of JSON. No response means that the shim itself failed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ShimResponse {
    /// The program runs.
    Started(State),
    /// It does not, and nothing is left.
    Failed(regrow_model::observed::WorldError),
}

/// A shim's request to its launcher, on its standard input. A response comes only when the program could not be run.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Launch {
    /// The slot.
    pub(crate) instance: InstanceId,
    /// The shim's pid: when the launcher's parent is another, the shim is dead.
    pub(crate) shim: u32,
    /// The process to run.
    pub(crate) process: Process,
}
