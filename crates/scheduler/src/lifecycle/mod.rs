//! The rules of an instance's life that the planners of groups and of instances both follow.

pub mod at_most_one;
pub(crate) mod crash;
pub mod once;
pub mod slow_loop;
pub mod target;
