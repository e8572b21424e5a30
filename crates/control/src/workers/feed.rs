//! Turns the changes of a control node's view into updates for its workers.
//!
//! A feed has no copy of what its worker knows. For a key that has changed, or whose topic the worker has gained or lost, it
//! sends the record if the worker may have it now, and a removal otherwise.

use super::interests::{Interests, LOOKUPS_MAX, Lookup};
use super::topic::Topic;
use super::{redact, scope};
use regrow_model::desired::Assignment;
use regrow_model::key::ROOT;
use regrow_model::{InstanceId, Key, Name, Revision, View};
use regrow_plan::StoreChange;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The feeds of all workers that are connected to one control node.
#[derive(Debug, Default)]
pub struct Feeds {
    feeds: BTreeMap<Name, Feed>,
    subscribers: BTreeMap<Topic, BTreeSet<Name>>,
    pending: BTreeMap<Name, Pending>,
    /// The assignments that were noted since the last flush, as they were then.
    assignments: BTreeMap<InstanceId, Option<Arc<Assignment>>>,
    /// Changes of the keys that templates read. Every node renders every template.
    user_keys: Vec<StoreChange>,
    /// The records that this agent could not read at the last flush.
    unreadable: BTreeSet<Key>,
}

/// A step of one feed. It brings the worker to the revision of the view.
#[derive(Clone, Debug, PartialEq)]
pub enum Update {
    /// All its records. It has no others.
    Snapshot(Vec<StoreChange>),
    /// The changes since the last update.
    Changes(Vec<StoreChange>),
    /// Its records are gone, or are those of a newer session. The feed is closed.
    Ended,
}

#[derive(Debug)]
struct Feed {
    /// The revision of the session's record.
    session: Revision,
    interests: Interests,
    /// All of [`scope::shared`] since the session began.
    shared: BTreeSet<Topic>,
    topics: BTreeSet<Topic>,
}

#[derive(Debug, Default)]
struct Pending {
    keys: BTreeSet<Key>,
    is_reshaped: bool,
    is_snapshot: bool,
}

/// The records of one flush, by key and by whether they have their details. Each is encoded once for all workers.
type Encoded = BTreeMap<(Key, bool), Option<Arc<[u8]>>>;

impl Feeds {
    /// Begins a feed in place of any earlier one. The view must have the revision `session`, which [`super::admit`] wrote.
    pub fn open(&mut self, worker: &Name, session: Revision, mut interests: Interests) {
        self.close(worker);
        interests.lookups.truncate(LOOKUPS_MAX);
        self.feeds
            .insert(worker.clone(), Feed { session, interests, shared: BTreeSet::new(), topics: BTreeSet::new() });
        self.pending.insert(worker.clone(), Pending { is_reshaped: true, is_snapshot: true, keys: BTreeSet::new() });
    }

    /// Ends a feed.
    pub fn close(&mut self, worker: &Name) {
        let topics = self.feeds.remove(worker).into_iter().flat_map(|feed| feed.topics);
        topics.for_each(|topic| unsubscribe(&mut self.subscribers, &topic, worker));
    }

    /// Adds a name to a feed.
    pub fn follow(&mut self, worker: &Name, lookup: Lookup) {
        if let Some(feed) = self.feeds.get_mut(worker) {
            feed.interests.follow(lookup);
            self.pending.entry(worker.clone()).or_default().is_reshaped = true;
        }
    }

    /// Notes a key that changes. Call it before and after the view takes the change in: a record can change its topics.
    pub fn note(&mut self, view: &View, key: &Key) {
        if self.feeds.is_empty() {
            return;
        }
        for worker in Topic::of(view, key).iter().filter_map(|topic| self.subscribers.get(topic)).flatten() {
            self.pending.entry(worker.clone()).or_default().keys.insert(key.clone());
        }
        let mut reshaped = scope::reshaped_by(view, key);
        if let Key::Assignment(id) = key {
            let after = view.assignments.get(id).map(|it| it.value.clone());
            if let Some(before) = self.assignments.insert(id.clone(), after.clone()) {
                reshaped.extend(scope::reshaped_by_assignment(before.as_deref(), after.as_deref()));
            }
        }
        for worker in reshaped.iter().filter_map(|topic| self.subscribers.get(topic)).flatten() {
            self.pending.entry(worker.clone()).or_default().is_reshaped = true;
        }
    }

    /// Notes the changes of users' keys.
    pub fn note_user_keys(&mut self, changes: &[StoreChange]) {
        if !self.feeds.is_empty() {
            self.user_keys.extend(changes.iter().filter(|change| !change.key.starts_with(ROOT)).cloned());
        }
    }

    /// The updates for all that was noted since the last call.
    pub fn flush(&mut self, view: &View) -> Vec<(Name, Update)> {
        self.assignments.clear();
        let user_keys = std::mem::take(&mut self.user_keys);
        let unreadable =
            view.unknown.iter().filter(|(key, it)| it.fields.is_empty() && !Topic::of(view, key).is_empty());
        let before = std::mem::replace(&mut self.unreadable, unreadable.map(|(key, _)| key.clone()).collect());
        if !user_keys.is_empty() || before != self.unreadable {
            for worker in self.feeds.keys() {
                self.pending.entry(worker.clone()).or_default().keys.extend(&before ^ &self.unreadable);
            }
        }
        let (mut updates, mut encoded) = (Vec::new(), Encoded::new());
        for (worker, Pending { mut keys, is_reshaped, is_snapshot }) in std::mem::take(&mut self.pending) {
            let Some(feed) = self.feeds.get(&worker) else { continue };
            if !super::membership::is_connected(view, &worker, feed.session) {
                self.close(&worker);
                updates.push((worker, Update::Ended));
                continue;
            }
            if is_reshaped {
                self.reshape(view, &worker, &mut keys);
            }
            keys.extend(self.unreadable.iter().filter(|_| is_snapshot).cloned());
            let mut changes = self.encode(view, &self.feeds[&worker].topics, keys, &mut encoded);
            if is_snapshot {
                changes.retain(|change| change.value.is_some());
                updates.push((worker, Update::Snapshot(changes)));
            } else if !changes.is_empty() || !user_keys.is_empty() {
                changes.extend_from_slice(&user_keys);
                updates.push((worker, Update::Changes(changes)));
            }
        }
        updates
    }

    /// Finds a worker's topics again, and adds the keys of those that it gains or loses to the `changed` ones.
    fn reshape(&mut self, view: &View, worker: &Name, changed: &mut BTreeSet<Key>) {
        let Some(feed) = self.feeds.get_mut(worker) else { return };
        // A new value is only for those who still use the secret.
        feed.shared
            .retain(|topic| !matches!(topic, Topic::Secret(name) if changed.contains(&Key::Secret(name.clone()))));
        feed.shared.extend(scope::shared(view, worker));
        let has_data_here = |id: &&InstanceId| view.data.get(*id).is_some_and(|data| data.node == *worker);
        feed.interests.data.extend(view.assignments.ids_on(worker).filter(has_data_here).cloned());
        let topics = scope::topics(view, worker, &feed.interests, &feed.shared);
        let mut keys = BTreeSet::new();
        for topic in topics.symmetric_difference(&feed.topics) {
            topic.keys(view, &mut keys);
            match topics.contains(topic) {
                true => drop(self.subscribers.entry(topic.clone()).or_default().insert(worker.clone())),
                false => unsubscribe(&mut self.subscribers, topic, worker),
            }
        }
        changed.extend(keys.into_iter().filter(|key| view.revision_of(key) != Revision::ZERO));
        feed.topics = topics;
    }

    fn encode(
        &self,
        view: &View,
        topics: &BTreeSet<Topic>,
        keys: BTreeSet<Key>,
        encoded: &mut Encoded,
    ) -> Vec<StoreChange> {
        let mut changes = Vec::new();
        for key in keys {
            let is_wanted = Topic::of(view, &key).iter().any(|topic| topics.contains(topic));
            let with_details = Topic::with_details(&key).is_some_and(|topic| topics.contains(&topic));
            let mut json = || {
                encoded
                    .entry((key.clone(), with_details))
                    .or_insert_with(|| redact::json(view, &key, with_details))
                    .clone()
            };
            let value = is_wanted.then(&mut json).flatten();
            let revision = if value.is_some() { view.revision_of(&key) } else { view.revision };
            // Nobody knows whose an unreadable record is. So all workers get one in its place, and leave its object alone.
            let unreadable = view.unknown.get(&key).filter(|_| self.unreadable.contains(&key));
            if value.is_some() || unreadable.is_none() {
                changes.push(StoreChange { key: key.to_string(), value, revision });
            }
            let null = Some(b"null".as_slice().into());
            changes.extend(unreadable.map(|it| StoreChange {
                key: key.to_string(),
                value: null,
                revision: it.revision,
            }));
        }
        changes
    }
}

fn unsubscribe(subscribers: &mut BTreeMap<Topic, BTreeSet<Name>>, topic: &Topic, worker: &Name) {
    if subscribers.get_mut(topic).is_some_and(|workers| workers.remove(worker) && workers.is_empty()) {
        subscribers.remove(topic);
    }
}
