//! Workers: nodes without the store, which get their records from a control node.

use crate::Name;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The tag with the services that a worker may register: names, or starts of names and `*`, separated by commas.
pub const REGISTERS: &str = "registers";

/// The settings of a worker that it cannot change itself: `/regrow/desired/worker/<name>`. They stay until it is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerSettings {
    /// Tags decide which instances it gets, and so which secrets.
    pub tags: BTreeMap<String, String>,
    /// Whether its lease may be from a large fleet. A lease keeps its length when the fleet shrinks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_long_lease: bool,
}

/// A worker's latest connection: `/regrow/observed/session/<name>`, under the worker's lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The control node that it connected to.
    pub control: Name,
}

/// The services that a worker receives for a template. Only a rendering shows which ones a template reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FollowedServices {
    /// The template lists all services.
    pub all: bool,
    /// Those that it names.
    pub names: BTreeSet<Name>,
}

impl FollowedServices {
    /// Whether there are none, as on a control node.
    pub fn is_empty(&self) -> bool {
        !self.all && self.names.is_empty()
    }
}
