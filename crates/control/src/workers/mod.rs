//! The decisions of a control node about its workers.
//!
//! **Flow.** A worker runs the same reconciler as every node, on a part of the view. [`admit`] records it. [`Feeds`] sends it
//! the records of its topics, and their changes. [`permit`] checks each of its transactions, and [`may_read`] each key that
//! it asks for. [`suspects`] and [`fail`] do for it what gossip does for control nodes.
//!
//! **Guarantees.** A change costs a worker nothing unless it is of one of its topics. A worker writes only records about
//! itself and its instances. Nothing that it writes or asks for brings it another instance's secrets or files.
//!
//! Why so: `docs/design/0072-workers.md`.

mod feed;
mod heartbeat;
mod interests;
mod membership;
mod permit;
mod redact;
mod scope;
mod tags;
#[cfg(test)]
mod tests;
mod topic;
mod writes;

pub use feed::{Feeds, Update};
pub use heartbeat::{HEARTBEAT, HeartbeatAction, LeaseKeeper, SILENCE_MAX, SilenceWatch};
pub use interests::{Interests, LOOKUPS_MAX, Lookup};
pub use membership::{AdmissionError, Departure, admit, depart, fail, lease, suspects};
pub use permit::{Rejection, permit};
pub use scope::may_read;
pub(crate) use tags::set_tags;
pub use tags::{TagRefusal, TagsError};
