//! The planners under faults.

mod apps;
mod edits;
mod fleet;
mod planted;
mod restores;
mod roles;
mod seeds;
mod spot;
