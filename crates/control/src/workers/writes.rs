//! A transaction that a control node makes for a worker, outside its reconciler.

use regrow_model::key::{Change, Record};
use regrow_model::observed::{Listing, Member};
use regrow_model::{Event, EventId, Key, Name, Time, View};
use regrow_plan::Transaction;
use std::collections::BTreeSet;
use std::time::Duration;

/// The `changes`, on condition that their keys and the `given` ones are still as in the view.
pub(super) fn transaction(view: &View, changes: Vec<Change>, given: impl IntoIterator<Item = Key>) -> Transaction {
    let is_compared = |key: &Key| !matches!(key, Key::Service(_) | Key::Event(_) | Key::Listing(_));
    let keys: BTreeSet<Key> = changes.iter().map(Change::key).filter(is_compared).chain(given).collect();
    let expect = keys.into_iter().map(|key| (view.revision_of(&key), key)).map(|(revision, key)| (key, revision));
    Transaction { base: view.revision, fence: None, expect: expect.collect(), changes }
}

/// The write of an event, behind all that the view has. The clock of a worker does not decide the order.
pub(super) fn event(view: &View, event: Event, counter: u32, now: Time) -> Change {
    let ahead = view.events.ids().next_back().map(EventId::at).filter(|newest| *newest > now);
    let order = ahead.map_or(now, |newest| newest.after(Duration::from_millis(1)));
    Change::Put(Record::Event(EventId::new(order, counter, &event.node), Box::new(event)))
}

/// Writes a member's record, and the key that lists it while it is alive.
pub(super) fn put_alive(worker: &Name, member: Member) -> impl Iterator<Item = Change> + use<> {
    let listing = member.listing.clone().zip(Listing::of(worker.as_str(), &member.address, &member.tags));
    let listing = listing.map(|(key, listing)| Record::Listing(key, listing));
    listing.into_iter().chain([Record::Member(worker.clone(), Box::new(member))]).map(Change::Put)
}
