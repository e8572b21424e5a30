//! The changes that applying a spec makes.

use crate::difference::{Difference, Verb};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Key, Recorded, Ref};

/// The changes that applying a spec makes, as differences for people and as writes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Applied {
    /// Object by object; empty when everything is so already.
    pub differences: Vec<Difference>,
    /// The transaction.
    pub recorded: Recorded,
}

impl Applied {
    /// Adds a write with its difference.
    pub fn put(&mut self, difference: Difference, record: Record) {
        self.differences.push(difference);
        self.recorded.changes.push(Change::Put(record));
    }

    /// Adds the removal of an object that the spec no longer has.
    pub fn remove(&mut self, object: &Ref, key: Key, cause: &CauseId) {
        let message = "removed: it is no longer in the spec";
        self.recorded.events.push(Draft::new(EventKind::Removed, object.clone(), message, cause));
        self.differences.push(Difference::new(object.clone(), Verb::Remove, Vec::new()));
        self.recorded.changes.push(Change::Delete(key));
    }
}
