//! The planners under faults.

mod edits;
mod fleet;
mod planted;
mod seeds;
mod spot;
