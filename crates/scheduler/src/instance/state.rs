//! The state of an instance, as people see it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum InstanceState {
    /// It is scheduled, and not started yet.
    Waiting,
    /// It runs, and has not been healthy yet.
    Starting,
    /// It serves.
    Healthy,
    /// Its checks fail, or it exits again and again.
    Failing,
    /// It is out of rotation, and finishes its requests.
    Draining,
    /// It was asked to exit.
    Stopping,
    /// It has exited as it was asked to.
    Stopped,
    /// It has exited by itself.
    Exited,
    /// It waits for its next start after several exits.
    #[serde(rename = "backing off")]
    BackingOff,
    /// Its node does not respond.
    Unreachable,
    /// Its node has failed.
    Lost,
}

impl InstanceState {
    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            InstanceState::Waiting => "waiting",
            InstanceState::Starting => "starting",
            InstanceState::Healthy => "healthy",
            InstanceState::Failing => "failing",
            InstanceState::Draining => "draining",
            InstanceState::Stopping => "stopping",
            InstanceState::Stopped => "stopped",
            InstanceState::Exited => "exited",
            InstanceState::BackingOff => "backing off",
            InstanceState::Unreachable => "unreachable",
            InstanceState::Lost => "lost",
        }
    }

    /// Whether it should serve, and a failure keeps it from that.
    pub fn is_broken(self) -> bool {
        use InstanceState::*;
        matches!(self, Failing | BackingOff | Exited | Lost | Unreachable)
    }
}

impl fmt::Display for InstanceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
