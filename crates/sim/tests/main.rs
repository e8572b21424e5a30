//! The planners under faults.

mod fleet;
mod planted;
mod seeds;
mod spot;
