//! Which events a target has seen.

use regrow_model::{EventId, Time, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An event is still noticed if so many later ones were committed before it.
const WINDOW: usize = 256;

/// The last events that were seen. One id would not do, because concurrent transactions commit in any order. A revision
/// would not survive a move of the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cursor {
    /// When the target was added. What happened earlier is not reported.
    pub since: Time,
    last: BTreeSet<EventId>,
}

impl Cursor {
    pub(super) fn new(since: Time) -> Cursor {
        Cursor { since, last: BTreeSet::new() }
    }

    /// The first and the last event that are new.
    pub fn unread(&self, view: &View) -> Option<(EventId, EventId)> {
        let mut unread = view.events.ids().filter(|id| self.is_new(id));
        let first = unread.next()?;
        Some((first.clone(), unread.next_back().unwrap_or(first).clone()))
    }

    /// Moves past an event; `false`: it is not new.
    pub(super) fn advance(&mut self, id: &EventId) -> bool {
        let is_new = self.is_new(id);
        if is_new {
            self.last.insert(id.clone());
        }
        if self.last.len() > WINDOW {
            self.last.pop_first();
        }
        is_new
    }

    fn is_new(&self, id: &EventId) -> bool {
        let is_in_window = self.last.len() < WINDOW || self.last.first() < Some(id);
        is_in_window && id.at() >= self.since && !self.last.contains(id)
    }
}
