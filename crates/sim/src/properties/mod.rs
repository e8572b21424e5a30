//! What must hold, one checker each. All but `plans` look at the truth of the store and of the world, never at what the
//! planners believe.

mod cause;
mod data;
mod floor;
mod incident;
mod loaded;
mod plans;
mod size;
mod slot;
mod traffic;
mod unknown;

pub(crate) use floor::{Leaving, leaving};
pub(crate) use incident::Pager;
pub(crate) use plans::same_plans;
pub(crate) use traffic::guarded;

use crate::store::Store;
use crate::world::World;
use regrow_model::{InstanceId, Name, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// Groups come to the size, version and health that are wanted.
    Size,
    /// Planned changes never take a group below its floor.
    Floor,
    /// No two processes live in one slot.
    Slot,
    /// What is written is in the end loaded or rolled back.
    Loaded,
    /// Nothing is done without an event of its cause.
    Cause,
    /// What drains is in no loaded set when it is stopped.
    Traffic,
    /// No instance starts on empty data in the place of another.
    Data,
    /// A record that the agent does not understand stops nothing.
    Unknown,
    /// An outage of a minute has an incident.
    Incident,
    /// Planning only what has changed gives the same plan as planning everything.
    Plans,
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Property::Size => "size",
            Property::Floor => "floor",
            Property::Slot => "slot",
            Property::Loaded => "loaded",
            Property::Cause => "cause",
            Property::Traffic => "traffic",
            Property::Data => "data",
            Property::Unknown => "unknown",
            Property::Incident => "incident",
            Property::Plans => "plans",
        })
    }
}

/// A property that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Which.
    pub property: Property,
    /// When, in virtual time.
    pub at: Time,
    /// What was seen.
    pub what: String,
}

/// What the checkers look at.
#[derive(Clone, Copy)]
pub(crate) struct Truth<'a> {
    pub(crate) store: &'a Store,
    pub(crate) world: &'a World,
    pub(crate) now: Time,
    /// Nothing goes wrong in this run by itself.
    pub(crate) calm: bool,
}

impl Truth<'_> {
    /// A violation, if something is wrong.
    pub(crate) fn violation(&self, property: Property, wrong: Result<(), String>) -> Option<Violation> {
        wrong.err().map(|what| Violation { property, at: self.now, what })
    }
}

/// The checkers, with what they remember of the run.
#[derive(Debug, Default)]
pub(crate) struct Properties {
    /// Lives that were in a pool when they were told to go.
    drained: BTreeSet<(InstanceId, u64)>,
    /// The largest size that each group with data has had.
    data_slots: BTreeMap<Name, u32>,
}
