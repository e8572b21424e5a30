//! The planners under faults.

mod apps;
mod edits;
mod fleet;
mod planted;
mod restores;
mod seeds;
mod spot;
