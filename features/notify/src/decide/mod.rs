//! Notifications: which incidents there are, and what a target is sent next.
//!
//! **Flow.** Each target has a [`Ledger`]. [`Ledger::observe`] groups new events, failed runs and lasting conditions into
//! incidents, and resolves those whose object has stayed healthy. [`Ledger::prepare`] chooses the next [`Delivery`]. The
//! leader saves the ledger, sends the delivery, and gives the result to [`Ledger::settle`].
//!
//! **Guarantees.** An incident has one message. A delivery keeps its id and its content until it is settled, so a new leader
//! can look for it. A ledger is bounded, however long its target is unreachable.
//!
//! Why so: `docs/design/0062-notifications.md`.

mod condition;
mod cursor;
mod delivery;
mod incident;
mod ledger;
mod outage;
mod outbox;
mod readings;
mod runs;
mod signal;
mod silence;
#[cfg(test)]
mod tests;

pub use cursor::Cursor;
pub use delivery::{Delivery, MessageId, Notice, Operation, SendError};
pub use ledger::{ClusterState, Ledger};
pub use outbox::SendFailure;
pub use readings::Readings;
pub use silence::{Silence, Silences};

use incident::Incident;
