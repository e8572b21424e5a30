//! A process, resolved: nothing left to look up or to decide.

use crate::Time;
use crate::link::Connectivity;
use crate::sandbox::Sandbox;
use crate::secret::SecretVariable;
use crate::spec::{Limits, Logs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The user of a group or a script that has no sandbox and names no user. It has no account on the nodes.
pub const UNPRIVILEGED_USER: &str = "unprivileged";

/// What to run and how. All `${…}` are replaced, all paths absolute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// Program and arguments. A program without a slash is looked up in `PATH`.
    pub command: Vec<String>,
    /// Working directory.
    pub directory: String,
    /// Environment in addition to `PATH`, `HOME`, `LANG` of the node.
    pub environment: BTreeMap<String, String>,
    /// More variables, which the node fills in.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, SecretVariable>,
    /// User to run as; `None` is Regrow's own.
    pub user: Option<String>,
    /// Its sandbox, whose user replaces `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<Box<Sandbox>>,
    /// As that user it may still listen on ports below 1024.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub binds_low_ports: bool,
    /// The services that it calls, and its own address if that is private.
    #[serde(default, skip_serializing_if = "Connectivity::is_empty")]
    pub connectivity: Connectivity,
    /// Resource limits.
    pub limits: Limits,
    /// Output kept.
    pub logs: LogKeep,
    /// Folders and files with its data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
}

/// How much output is kept, in bytes and files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogKeep {
    /// A file is closed when it is larger than this.
    pub bytes: u64,
    /// Closed files kept.
    pub files: u32,
}

impl From<&Logs> for LogKeep {
    fn from(logs: &Logs) -> LogKeep {
        LogKeep { bytes: logs.size_mib.saturating_mul(1 << 20), files: logs.keep }
    }
}

/// Which process it is: a pid alone is used again by the kernel, with its start time it is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProcessId {
    /// The process id, which is also its process group's.
    pub pid: u32,
    /// Start time in clock ticks since boot: field 22 of `/proc/PID/stat` (proc(5)).
    pub start_ticks: u64,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// Exit code, when it ended by itself.
    pub code: Option<i32>,
    /// Signal number, when one ended it.
    pub signal: Option<i32>,
    /// When.
    pub at: Time,
    /// Why, if more is known than the code or signal says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<ExitReason>,
    /// The last lines that it wrote to standard error, at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
    pub tail: String,
}

/// Why a process or a container has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExitReason {
    /// It reached its limit, or the node had no memory left.
    OutOfMemory,
    /// By `docker stop` or the like, or because Docker itself was stopped.
    StoppedByDocker,
    /// Its group has `at_most_one`, and its node had lost its lease.
    LeaseLost,
}

impl std::fmt::Display for Exit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.code, self.signal) {
            (_, Some(9)) => f.write_str("killed by SIGKILL"),
            (_, Some(15)) => f.write_str("ended by SIGTERM"),
            (_, Some(signal)) => write!(f, "ended by signal {signal}"),
            (Some(code), None) => write!(f, "exited with code {code}"),
            (None, None) => f.write_str("ended with an unknown status"),
        }?;
        f.write_str(match self.reason {
            Some(ExitReason::OutOfMemory) => " (out of memory)",
            Some(ExitReason::StoppedByDocker) => " (stopped through Docker)",
            Some(ExitReason::LeaseLost) => " (stopped for `at_most_one`: its node could not reach the store)",
            None => "",
        })
    }
}
