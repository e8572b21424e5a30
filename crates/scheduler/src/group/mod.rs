//! The group planner: keeps groups at their size, and changes them a step at a time.
//!
//! Flow: for each group the target version is found (`target`), its status is brought up to date (`status`), and
//! each of its instances is taken one step on (`turn`). It writes assignments, group statuses and removals; the
//! instance planner of the node does what the assignments say. Then instances move to emptier nodes (`balance`). The
//! leader repeats only the turns that a change concerns (`cache`).
//!
//! Guarantees: at most one assignment a slot; a slot keeps its port from life to life; a planned change takes at most
//! `max_unavailable` out of service, counting what is out already, and waits until what it brought is healthy; an
//! instance is told to stop only when every template that reads its service has loaded a set without it and `drain`
//! has passed; what is dead is replaced, held by nothing but its backoff.
//!
//! Assumptions: the records of an instance are written by one transaction at a time, and nothing is planned for it
//! while one is under way. Two instances may be; so each decision is one that holds whichever of the others of the
//! same plan come about.
//!
//! Caveats: an instance that has been told to drain is not taken back when the reason goes away; it is stopped and
//! its slot starts afresh.

mod assign;
mod balance;
mod cache;
mod canary;
mod cluster;
mod exchange;
mod forget;
mod halt;
mod home;
mod keep;
mod leave;
mod names;
mod no_place;
mod nodes;
pub mod one_off;
mod placement;
mod pool;
mod ports;
mod postponed;
mod ready;
mod rebuild;
mod roles;
pub mod room;
mod run_once;
mod status;
pub mod switchover;
mod topic;
mod trial;
mod turn;

pub use cache::Cache;
pub use cluster::is_paused;
pub use nodes::delays_leave;
pub use postponed::awaited_replica;
pub use status::{Progress, standing};
pub use topic::Topic;

use regrow_model::{Plan, Time, View};

/// What should become of the groups: records only.
pub fn plan(view: &View, now: Time) -> Plan {
    Cache::of(view).plan(view, usize::MAX, now)
}

#[cfg(test)]
mod tests;
