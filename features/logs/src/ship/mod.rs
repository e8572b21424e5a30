//! Shipping, without the network.
//!
//! An [`Outbox`] reads the next [`Batch`] for a target and encodes it by the target's [`Protocol`]. The batch's [`Delivery`]
//! says what to send, until the server has accepted or refused every line. Only then the outbox moves its cursor on disk,
//! so each line arrives at least once.

mod delivery;
mod outbox;
mod protocol;

pub use delivery::{Delivery, Refused, Reply, Verdict};
pub use outbox::{Batch, Counts, Outbox};
pub use protocol::{Document, Encoder, Protocol};
