//! The time limits whose defaults are longer for a database.

use super::Group;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A time limit of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TimeLimit {
    /// `update.health_within`, while a first version initialises its data.
    HealthWithin,
    /// `replace_failing`, while an instance recovers its data after a start.
    ReplaceFailing,
    /// `stop.grace`, while an instance writes its data out.
    StopGrace,
}

impl TimeLimit {
    /// Whether a group has the value that is the default for groups without data.
    pub fn is_default_in(self, group: &Group) -> bool {
        let default = match self {
            TimeLimit::HealthWithin => super::Update::default().health_within,
            TimeLimit::ReplaceFailing => super::group::default_replace_failing(),
            TimeLimit::StopGrace => super::Stop::default().grace,
        };
        self.value_in(group) == default.0
    }

    /// The limit for a group: the longer default if it has data, unless its spec sets the key.
    pub fn of(self, group: &Group) -> Duration {
        let is_set = !self.is_default_in(group) || group.explicit_limits.contains(&self);
        if is_set || !group.has_data() { self.value_in(group) } else { self.with_data() }
    }

    /// The default for a group with data.
    pub fn with_data(self) -> Duration {
        Duration::from_secs(match self {
            TimeLimit::HealthWithin => 5 * 60,
            TimeLimit::ReplaceFailing => 60 * 60,
            TimeLimit::StopGrace => 60,
        })
    }

    fn value_in(self, group: &Group) -> Duration {
        match self {
            TimeLimit::HealthWithin => group.update.health_within.0,
            TimeLimit::ReplaceFailing => group.replace_failing.0,
            TimeLimit::StopGrace => group.stop.grace.0,
        }
    }
}
