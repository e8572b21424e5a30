//! The transactions that are written to the store, and the changes that it reports.

use regrow_model::key::Change;
use regrow_model::{Key, Revision};
use std::sync::Arc;

/// Writes that happen together, if nothing has changed since they were computed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Transaction {
    /// The view that it was computed from.
    pub base: Revision,
    /// For what a cluster planner decided: the leader's record must still be the one created at this revision.
    pub fence: Option<Revision>,
    /// Keys and the revisions of their last change; zero for a key that must not exist.
    pub expect: Vec<(Key, Revision)>,
    /// The writes.
    pub changes: Vec<Change>,
}

/// One change of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreChange {
    /// The key.
    pub key: String,
    /// The new value; `None` for a removal.
    pub value: Option<Arc<[u8]>>,
    /// Its revision.
    pub revision: Revision,
}
