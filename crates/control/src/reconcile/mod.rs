//! The rules of the runtime, as a state machine.
//!
//! ```text
//!   Input ──► Reconciler::input ──► (view, busy, pending)      Reconciler::poll ──► Output
//! ```
//!
//! **Flow.** [`Reconciler::input`] takes in what happened; [`Reconciler::poll`] plans when there is a reason to and says
//! what is to be done. The driver is dull: it feeds all that has arrived, polls once, does what it is told.
//!
//! **Guarantees.**
//! - One action in flight for each object, from its intent until the view contains what its outcome changed.
//! - Intent and events are committed before an action begins.
//! - An outcome or observation becomes one transaction, compared against the revisions it was computed from; on conflict
//!   it is computed again from the newer view, when the store is unreachable it is tried again until it is in.
//! - An action whose outcome does not come back in [`limits::ACTION_TIME_MAX`] beyond its own bounds is planned again:
//!   actions are idempotent.
//! - An instance whose exit cannot be recorded is started again in the same incarnation, which the store learns later.
//! - A failure that changes no record is slowed by a backoff of its object.
//! - A process whose slot has got its next life on another node while this one could not know is stopped as soon as it does.
//! - What the cluster planners decide is committed only while this node leads, and only if the store agrees that it does
//!   ([`Transaction::fence`]): a leader that was deposed and does not know it yet changes nothing.
//! - A plan is the same as if all planners had run for all objects, although only those run that a change concerns.
//!
//! **Assumptions.** Store changes arrive in order. The driver answers every [`Output::Commit`].
//!
//! **Purity.** No clock, no I/O, no randomness: one reconciler runs in the binary, the same in the simulator.

mod boot;
mod busy;
mod cache;
mod command;
pub mod limits;
mod machine;
mod plans;
mod recorder;
mod scope;
mod snapshot;
#[cfg(test)]
mod tests;

pub use command::{Answer, Command, CommandError, Restart};
pub use machine::{Overlay, Reconciler};
pub use snapshot::Snapshot;

use regrow_model::plan::CheckTarget;
use regrow_model::view::SetContents;
use regrow_model::{Action, CauseId, Found, Name, Observation, Outcome, Peers, Revision, Time};
use regrow_plan::{StoreChange, Transaction};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Numbers what is asked of the driver, so that its answers find their way back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// All that can happen to a reconciler.
#[derive(Clone, Debug)]
pub enum Input {
    /// The store's changes, oldest first. The first one is the whole content at start-up.
    Changed {
        /// The changes.
        changes: Vec<StoreChange>,
        /// Everything up to this revision is in it.
        revision: Revision,
    },
    /// The clock was set, by so many milliseconds.
    ClockSet {
        /// Forward, or back where it is negative.
        by: i64,
    },
    /// What was found alive at start-up. Nothing is planned before it.
    Adopted {
        /// Instances with a process, or with an exit nobody has seen yet.
        found: Vec<Found>,
        /// Contents of the sets that templates have loaded, from disk.
        loaded: BTreeMap<Name, SetContents>,
        /// Contents of the sets that are in place, from disk.
        written: BTreeMap<Name, SetContents>,
    },
    /// An action has ended.
    Ended {
        /// Which.
        ticket: Ticket,
        /// What came of it.
        outcome: Outcome,
    },
    /// Something was seen.
    Seen(Observation),
    /// A commit was answered.
    Committed {
        /// Which.
        ticket: Ticket,
        /// The revision, or why not.
        result: Result<Revision, CommitError>,
    },
    /// The members as gossip here sees them now: all of them, each time that anything about one has changed.
    Members(Peers),
    /// Whether this node leads now: the revision at which the leader's record was created for it. Only the leader plans
    /// groups; a reconciler leads nobody until it is told so.
    Led(Option<Revision>),
    /// The prefixes of users' keys that templates want and that could not be read yet: such templates wait.
    Unread(BTreeSet<String>),
    /// The answers to [`crate::template::lookups`].
    LookedUp(Arc<regrow_model::lookup::Answers>),
    /// The changes of this node's registrations that wait for the store.
    Unsaved(Arc<regrow_model::registry::Unsaved>),
    /// Somebody wants something changed.
    Asked {
        /// For the answer.
        ticket: Ticket,
        /// What.
        command: Box<Command>,
    },
}

/// What the driver is to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Commit a transaction; answer with [`Input::Committed`].
    Commit {
        /// For the answer.
        ticket: Ticket,
        /// What.
        transaction: Transaction,
    },
    /// Do an action; answer with [`Input::Ended`].
    Act {
        /// For the answer.
        ticket: Ticket,
        /// What.
        action: Action,
        /// The chain that it belongs to.
        cause: CauseId,
    },
    /// Run these checks from now on, and no others.
    Check(Vec<CheckTarget>),
    /// The answer to [`Input::Asked`].
    Answer {
        /// Whose.
        ticket: Ticket,
        /// What came of it.
        result: Result<Answer, CommandError>,
    },
    /// For the log: a record in the store that cannot be read. It is passed over.
    BadRecord(String),
}

/// Why a commit did not happen. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// Something that it was computed from has changed; the newer state is on its way.
    #[error("the store has changed in between")]
    Conflict,
    /// The store cannot take it now. Retryable.
    #[error("the store cannot take writes: {0}")]
    Unavailable(String),
}

/// When the driver should poll again even if nothing arrives.
pub type WakeAt = Option<Time>;
