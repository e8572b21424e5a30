//! A worker's subscriptions that the spec does not show: its DNS lookups, and the data on its disk.

use regrow_model::InstanceId;
use regrow_model::registry::Id;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

/// Names that one worker follows for DNS. A further one replaces the oldest.
pub const LOOKUPS_MAX: usize = 1_024;

/// The needs of a worker that the view does not show.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Interests {
    /// The instances that have data on its disk.
    pub data: BTreeSet<InstanceId>,
    /// The names that its DNS was asked for, the oldest first.
    pub lookups: VecDeque<Lookup>,
}

/// A name in DNS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lookup {
    /// A service.
    Service(Id),
    /// A node.
    Node(Id),
}

impl Interests {
    /// Adds a lookup, and returns the one that it replaces.
    pub fn follow(&mut self, lookup: Lookup) -> Option<Lookup> {
        if !self.lookups.contains(&lookup) {
            self.lookups.push_back(lookup);
        }
        if self.lookups.len() > LOOKUPS_MAX { self.lookups.pop_front() } else { None }
    }
}
