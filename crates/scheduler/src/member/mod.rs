//! Members: what gossip knows of the nodes becomes records, a verdict on a node takes what it serves out of the
//! catalog, and a second source decides that what it ran is replaced.
//!
//! Flow: each node's gossip is an input ([`regrow_model::Peers`]). [`plan`] runs on every node and compares it with the
//! records: members that are new are recorded and listed, a verdict is one transaction (record, key, endpoints, event).
//! [`confirm`] is the leader's: when the lease of a node that gossip calls dead has ended as well, the record says so, and
//! the group planner makes its groups whole elsewhere. [`failover`] says which leases may be revoked before they expire.
//!
//! Guarantees:
//! - A verdict is recorded once: its transaction compares the member's record, so whoever comes second changes nothing.
//! - A verdict needs nobody's permission, so that a dead leader costs no more than [`TURN`]; it is guarded by what it was
//!   decided on and not by the leader's fence. Who is recorded as dead itself records none.
//! - On one source nothing is replaced: gossip alone takes endpoints out, which can be undone in a second; the end of a
//!   lease alone does nothing.
//! - While more than `freeze.share` of the nodes look dead from here, no endpoint is taken out and nothing is replaced:
//!   that is a partition ([`FailedShare`]).
//! - A wrong verdict is overruled by the member itself, if it sees anybody alive, and is then not repeated while its lease
//!   lives.
//!
//! Why so: `docs/design/0053-node-failure.md`.

mod confirm;
mod doubt;
pub mod failover;
mod other_store;
mod verdict;
mod withdrawal;

pub use confirm::confirm;
pub use doubt::FailedShare;
pub use other_store::{OTHER_STORE, on_other_store};
pub use verdict::plan;
pub use withdrawal::{ENDPOINTS_AT_ONCE, FRESH, leftovers, unlist, withdraw};

use std::time::Duration;

/// How long each node leaves a verdict to the one before it; the leader comes first and waits for nobody.
pub const TURN: Duration = Duration::from_millis(200);

/// How long others leave it to a member to record itself.
pub const OWN_BUSINESS: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
