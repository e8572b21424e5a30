//! One verb on the world.

use crate::data::DataCheck;
use crate::desired::Goal;
use crate::key::{Change, Record};
use crate::observed::Inputs;
use crate::spec::{Probe, Registry};
use crate::{Digest, InstanceId, Kind, Name, Ref, Workload};
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;

/// One verb on the world, complete: it leaves no choice to the doer. Every action is idempotent, because an outcome
/// can be lost and the action is then done again.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "verb", rename_all = "lowercase")]
pub enum Action {
    /// Writes records, all or none.
    Record {
        /// The writes.
        changes: Vec<Change>,
    },
    /// Checks the data of an instance, creates new data, and marks all of it with the next generation.
    PrepareData {
        /// The instance and its data.
        #[serde(skip)]
        check: Box<DataCheck>,
    },
    /// Starts an instance, or finds it running already in this incarnation.
    Start {
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
        /// What to run.
        #[serde(flatten)]
        workload: Box<Workload>,
        /// Where it will serve; refused as [`crate::observed::WorldErrorKind::PortInUse`] when taken. `None`: it
        /// serves on no port that Regrow gave.
        listen: Option<(String, u16)>,
        /// It starts only when the node's firewall keeps strangers from this port.
        #[serde(skip)]
        closed_port: Option<u16>,
        /// Its data, which is checked again: the node may have rebooted since it was prepared.
        #[serde(skip)]
        data: Option<Box<DataCheck>>,
        /// The incarnation may have run already, and must not run twice. If it has ended, the outcome is `Stopped`.
        #[serde(skip)]
        at_most_once: bool,
    },
    /// Stops an instance with all that it has started, or finds it gone.
    Stop {
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
        /// First signal, by name without `SIG`.
        signal: String,
        /// Time until SIGKILL.
        grace: Duration,
    },
    /// Finds out whether a node can run containers.
    FindDocker {
        /// The node that this is.
        node: Name,
    },
    /// Gets the image of a group onto the node, or finds it there.
    Pull {
        /// The node that this is.
        node: Name,
        /// The image, pinned: see [`crate::desired::Group::pinned`].
        image: String,
        /// The image as the spec names it, for people.
        name: String,
        /// Credentials for the registry.
        registry: Option<Registry>,
    },
    /// Takes servers out of HAProxy's rotation before the files without them are checked and installed.
    Disable {
        /// The template.
        template: Name,
        /// The runtime socket's absolute path.
        socket: String,
        /// As of [`Tell::Haproxy`]; each sets a server to maintenance.
        commands: Vec<String>,
    },
    /// Stages a set, has it checked, keeps a copy under its digest, and swaps it in as a whole.
    Install {
        /// The template.
        template: Name,
        /// The set's digest.
        digest: Digest,
        /// The files.
        files: Vec<File>,
        /// What they were rendered from: goes into the record when they are in place, because the view has moved on
        /// by then.
        #[serde(skip)]
        inputs: Inputs,
        /// The last good set by the record: it stays kept on the node, whatever the node remembers of loads.
        last_good: Option<Digest>,
        /// Command that judges the staged files, with `{staged}`, `{staged:N}` and `{folder}` in it; empty for none.
        check: Vec<String>,
        /// Working directory of the check.
        directory: String,
    },
    /// Tells the reading program, and proves that it took the set.
    Load {
        /// The template.
        template: Name,
        /// The set that is in place.
        digest: Digest,
        /// How to tell.
        tell: Tell,
        /// The proof; `None` trusts the telling.
        probe: Option<Probe>,
        /// Working directory of commands.
        directory: String,
    },
    /// Puts a kept set back in place as a whole and tells the reading program.
    Restore {
        /// The template.
        template: Name,
        /// The set to return to.
        digest: Digest,
        /// How to tell.
        tell: Tell,
        /// Working directory of commands.
        directory: String,
    },
}

/// A file to be in place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct File {
    /// Absolute path.
    pub destination: String,
    /// Its content.
    #[serde(skip)]
    pub content: Arc<str>,
    /// What stands for secrets in it.
    #[serde(skip)]
    pub secrets: Vec<crate::secret::Placeholder>,
    /// Permission bits.
    pub mode: u32,
    /// `mode` is for a new file only: one that is there keeps its own.
    #[serde(skip)]
    pub keeps_mode: bool,
    /// `user` or `user:group`; `None` is that of the file that is there, and of a new one Regrow's own.
    pub owner: Option<String>,
}

/// How a reading program is told that its files have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "by", rename_all = "lowercase")]
pub enum Tell {
    /// Nobody needs telling: it reads them when it starts, or by itself.
    Nobody,
    /// A signal to each of these instances.
    Signal {
        /// Instances and their lives.
        instances: Vec<(InstanceId, u64)>,
        /// The signal, by name without `SIG`.
        signal: String,
        /// HAProxy's runtime socket: the reload is done when another worker answers there.
        haproxy_socket: Option<String>,
        /// Longest that HAProxy may take to load its files.
        timeout: Duration,
    },
    /// A command.
    Command {
        /// Program and arguments.
        command: Vec<String>,
        /// Longest that it may take.
        timeout: Duration,
    },
    /// Lines for HAProxy's runtime socket, each of which must be accepted.
    Haproxy {
        /// The socket's absolute path.
        socket: String,
        /// Commands of HAProxy's management guide, section 9.3.
        commands: Vec<String>,
    },
}

impl Action {
    /// Its verb, as in the plan that people read.
    pub fn verb(&self) -> &'static str {
        match self {
            Action::Record { .. } => "record",
            Action::PrepareData { .. } => "prepare",
            Action::Start { .. } => "start",
            Action::Stop { .. } => "stop",
            Action::FindDocker { .. } => "find-docker",
            Action::Pull { .. } => "pull",
            Action::Disable { .. } => "disable",
            Action::Install { .. } => "install",
            Action::Load { .. } => "load",
            Action::Restore { .. } => "restore",
        }
    }

    /// The node that an instance is assigned to, if this assigns one.
    pub fn assigned_node(&self) -> Option<&Name> {
        let Action::Record { changes } = self else { return None };
        changes.iter().find_map(|change| match change {
            Change::Put(Record::Assignment(_, next)) if next.goal == Goal::Run => Some(&next.node),
            _ => None,
        })
    }

    /// What it is done to in the world. `None` for [`Action::Record`], whose object its plan names.
    pub fn target(&self) -> Option<Ref> {
        match self {
            Action::Record { .. } => None,
            Action::PrepareData { check } => Some(Ref::instance(&check.instance)),
            Action::FindDocker { .. } => Some(Ref::images()),
            Action::Pull { image, .. } => Some(Ref::image(image)),
            Action::Start { instance, .. } | Action::Stop { instance, .. } => Some(Ref::instance(instance)),
            Action::Disable { template, .. }
            | Action::Install { template, .. }
            | Action::Load { template, .. }
            | Action::Restore { template, .. } => Some(Ref::new(Kind::Template, template)),
        }
    }
}
