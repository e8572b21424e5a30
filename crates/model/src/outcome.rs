//! What came of an action, and what was seen without one.

use crate::data::Dataset;
use crate::observed::{BackupFile, Moment, Stage, WorldError};
use crate::process::Exit;
use crate::{Digest, Handle, InstanceId, Name, Time};
use serde::Serialize;

/// What came of one action.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum Outcome {
    /// PrepareData: the data is there, and marked.
    DataPrepared {
        /// One for each location.
        datasets: Vec<Dataset>,
    },
    /// Start: it runs.
    Started {
        /// What identifies it.
        #[serde(flatten)]
        handle: Handle,
        /// It was there already.
        adopted: bool,
    },
    /// Stop, or a Start with `at_most_once`: the process is gone.
    Stopped {
        /// How it ended.
        exit: Exit,
    },
    /// FindDocker: the node can run containers. Pull: the image is there.
    Ready,
    /// Install: the set is in place.
    Installed,
    /// Install: the set is in place, and files went for it that were not Regrow's. They are kept as a set.
    Replaced {
        /// That set, to return to.
        before: Digest,
        /// Where it is kept, for people.
        folder: String,
    },
    /// Disable, Load or Restore: the program was told, and where there is a probe it passed.
    Loaded {
        /// How, for people: `signal USR2 to proxy-0 (pid 4711)`.
        how: String,
    },
    /// The action failed and has left everything as it was (Start, Install), or as far as it came (Stop, Disable,
    /// Load, Restore: do it again).
    Failed {
        /// Where, for templates.
        stage: Option<Stage>,
        /// What and why.
        error: WorldError,
    },
}

/// Of an action that only makes something ready.
impl From<Result<(), WorldError>> for Outcome {
    fn from(result: Result<(), WorldError>) -> Outcome {
        result.map_or_else(|error| Outcome::Failed { stage: None, error }, |()| Outcome::Ready)
    }
}

/// Something seen in the world that no action asked for.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "seen", rename_all = "lowercase")]
pub enum Observation {
    /// An instance's process ended by itself, or by a hand that is not ours.
    Exited {
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
        /// What identified it, where that is known: an instance whose first start lost its outcome may have been started
        /// twice.
        #[serde(flatten)]
        handle: Option<Handle>,
        /// How.
        exit: Exit,
    },
    /// An instance's process has ended, and how is not known yet: [`Observation::Exited`] follows.
    Ending {
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
    },
    /// An earlier agent has restarted an instance without the store, and could not record that.
    Restarted {
        /// The slot.
        instance: InstanceId,
        /// The incarnation, which such a restart keeps.
        incarnation: u64,
        /// The new process.
        handle: Handle,
    },
    /// This node has looked at the data of a running instance.
    DataSurveyed {
        /// The slot.
        instance: InstanceId,
        /// The data that is there.
        datasets: Vec<Dataset>,
    },
    /// An image was pushed to this node.
    ImagePushed,
    /// A job that accompanies an instance's life has ended.
    Hooked {
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
        /// When it was to run.
        moment: Moment,
        /// Whether it succeeded.
        succeeded: bool,
        /// Which run, and why it failed; for people.
        why: String,
    },
    /// This node has checked a part of itself.
    Examined {
        /// The part.
        subject: crate::condition::Subject,
        /// `None`: it is in order.
        problem: Option<String>,
    },
    /// This node has tried to back up the store.
    BackedUp {
        /// When it began.
        at: Time,
        /// The file, or why there is none.
        result: Result<BackupFile, String>,
    },
    /// One check ran.
    Checked {
        /// The service.
        service: Name,
        /// The slot.
        instance: InstanceId,
        /// The life.
        incarnation: u64,
        /// The check's label ([`crate::spec::Check::label`]).
        check: String,
        /// Whether it passed.
        passing: bool,
        /// What it said, at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
        output: String,
    },
}

/// An instance that an earlier life of the agent has started, as it was found at start-up.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// The slot.
    pub instance: InstanceId,
    /// The life.
    pub incarnation: u64,
    /// What identifies it, when it runs; it is watched from now on.
    pub handle: Option<Handle>,
    /// How it ended, when it is not. Without code and signal when nobody saw it: the machine went down.
    pub exit: Option<Exit>,
}
