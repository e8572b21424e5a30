//! Keys of the store that are Regrow's own, and the writes of a transaction.
//!
//! Records have [`Key`]s by the table in [`crate::records`]. The queue of runs has records of its own under [`JOBS`]; its
//! protocol is `regrow-queue`. Living members are listed at a prefix that users choose ([`Key::Listing`]).
//!
//! Agents keep these beside the records; no view has them:
//!
//! ```text
//! /regrow/leader                               the node that plans for the cluster; under its agent's lease
//! /regrow/agent/<name>                         the agent that has this name; under its lease
//! /regrow/cluster-id                           the cluster's id for clients of the etcd API, in hexadecimal, as JSON
//! /regrow/access/…                             credentials, see `api::access`
//! /regrow/consul/…                             sessions and locks, see the feature `consul`
//! /regrow/notify/<target>                      incidents and what was sent, see the feature `notify`
//! /regrow/silences                             objects whose incidents are not reported for a time
//! /regrow/chat/…                               commands from chat, see `regrow::runtime::chat`
//! /regrow/files/<deploy>/<digest>/<part>       the files of commits
//! /regrow/desired/removed                      written with every removal of a desired record
//! /regrow/staged/<id>/<rest of a key>          a change that waits for its decision; empty is a removal
//! /regrow/decided                              the staged changes that are in force
//! ```

use crate::view::Entry;
use crate::{Digest, EventId, InstanceId, Name, Revision};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

pub use crate::records::{Key, Record};

/// The prefix of Regrow's own keys.
pub const ROOT: &str = "/regrow/";

/// The prefix of keys about credentials. No record of the view: no planner and no template sees them.
pub const ACCESS: &str = "/regrow/access/";

/// The prefix of sealed secrets and their keys.
pub const SECRETS: &str = "/regrow/secrets/";

/// The prefix of events' keys.
pub const EVENTS: &str = "/regrow/events/";

/// The prefix of the keys of [`crate::observed::Backup`].
pub const BACKUPS: &str = "/regrow/observed/backup/";

/// The prefix of the keys of [`crate::observed::StoreMember`].
pub const STORE_MEMBERS: &str = "/regrow/observed/store-member/";

/// The prefix of the keys of [`crate::registry::PreparedQuery`].
pub const QUERIES: &str = "/regrow/registry/query/";

/// The node that plans for the cluster.
pub const LEADER: &str = "/regrow/leader";

/// The cluster's id for clients of the etcd API. It is copied when the store moves.
pub const CLUSTER_ID: &str = "/regrow/cluster-id";

/// The prefix of the keys that hold agents' names.
pub const AGENTS: &str = "/regrow/agent/";

/// Written with every removal of a desired record: comparisons of whole ranges do not see removals.
pub const REMOVED: &str = "/regrow/desired/removed";

/// The prefix of staged changes' keys.
pub const STAGED: &str = "/regrow/staged/";

/// The staged changes that are in force.
pub const DECIDED: &str = "/regrow/decided";

/// The prefix of the keys of the queue of runs. They are not part of the view: a queue has its own.
pub const JOBS: &str = "/regrow/job/";

/// The prefix of the contents of deployed files. They are not part of the view.
pub const FILES: &str = "/regrow/files/";

/// The output of the builds of releases, by app and commit. It is not in the view.
pub const BUILD_OUTPUT: &str = "/regrow/build-output/";

/// A part of a key, between two slashes.
pub(crate) trait KeyPart: fmt::Display + Sized {
    fn read(text: &str) -> Option<Self>;

    /// Writes it behind a slash.
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{self}")
    }

    #[cfg(test)]
    fn example() -> Self;
}

impl KeyPart for Name {
    fn read(text: &str) -> Option<Name> {
        Name::new(text).ok()
    }

    #[cfg(test)]
    fn example() -> Name {
        Name::new("web").expect("a name")
    }
}

impl KeyPart for crate::Domain {
    fn read(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    #[cfg(test)]
    fn example() -> Self {
        "*.example.com".parse().expect("a domain")
    }
}

impl KeyPart for InstanceId {
    fn read(text: &str) -> Option<InstanceId> {
        text.parse().ok()
    }

    #[cfg(test)]
    fn example() -> InstanceId {
        InstanceId { group: Name::example(), slot: 0 }
    }
}

impl KeyPart for Digest {
    fn read(text: &str) -> Option<Digest> {
        Digest::parse(text)
    }

    #[cfg(test)]
    fn example() -> Digest {
        Digest::of([])
    }
}

impl KeyPart for EventId {
    fn read(text: &str) -> Option<EventId> {
        EventId::parse(text)
    }

    #[cfg(test)]
    fn example() -> EventId {
        EventId::new(crate::Time(7), 1, &Name::example())
    }
}

/// How a field of [`View`](crate::View) holds the records of one kind. `K`: the parts of their keys.
pub(crate) trait Keep<K> {
    type Record;
    fn put(&mut self, key: K, entry: Entry<Self::Record>);
    fn remove(&mut self, key: &K);
    fn revision(&self, key: &K) -> Option<Revision>;
}

impl<T> Keep<()> for Option<Entry<T>> {
    type Record = T;

    fn put(&mut self, (): (), entry: Entry<T>) {
        *self = Some(entry);
    }

    fn remove(&mut self, (): &()) {
        *self = None;
    }

    fn revision(&self, (): &()) -> Option<Revision> {
        self.as_ref().map(|entry| entry.revision)
    }
}

impl<A: Ord, T> Keep<(A,)> for BTreeMap<A, Entry<T>> {
    type Record = T;

    fn put(&mut self, (key,): (A,), entry: Entry<T>) {
        self.insert(key, entry);
    }

    fn remove(&mut self, (key,): &(A,)) {
        BTreeMap::remove(self, key);
    }

    fn revision(&self, (key,): &(A,)) -> Option<Revision> {
        self.get(key).map(|entry| entry.revision)
    }
}

impl<A: Ord, B: Ord, T> Keep<(A, B)> for BTreeMap<(A, B), Entry<T>> {
    type Record = T;

    fn put(&mut self, key: (A, B), entry: Entry<T>) {
        self.insert(key, entry);
    }

    fn remove(&mut self, key: &(A, B)) {
        BTreeMap::remove(self, key);
    }

    fn revision(&self, key: &(A, B)) -> Option<Revision> {
        self.get(key).map(|entry| entry.revision)
    }
}

/// A map of the first part to maps of the second. An inner map that becomes empty goes.
impl<A: Ord, B: Ord, T> Keep<(A, B)> for BTreeMap<A, BTreeMap<B, Entry<T>>> {
    type Record = T;

    fn put(&mut self, (first, second): (A, B), entry: Entry<T>) {
        self.entry(first).or_default().insert(second, entry);
    }

    fn remove(&mut self, (first, second): &(A, B)) {
        if let Some(inner) = self.get_mut(first) {
            inner.remove(second);
            if inner.is_empty() {
                BTreeMap::remove(self, first);
            }
        }
    }

    fn revision(&self, (first, second): &(A, B)) -> Option<Revision> {
        self.get(first)?.get(second).map(|entry| entry.revision)
    }
}

/// A record's value that does not fit its type.
#[derive(Debug, thiserror::Error)]
#[error("the value of {key} is not a record of its kind")]
pub struct BadRecord {
    /// Its key.
    pub key: String,
    /// What is wrong with it.
    #[source]
    pub source: serde_json::Error,
}

/// One write of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Writes a record.
    Put(Record),
    /// Removes one; removing what is not there is no error.
    Delete(Key),
}

impl Change {
    /// The key that it writes.
    pub fn key(&self) -> Key {
        match self {
            Change::Put(record) => record.key(),
            Change::Delete(key) => key.clone(),
        }
    }
}

impl Serialize for Change {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Change::Put(record) => serializer.collect_str(&format_args!("put {}", record.key())),
            Change::Delete(key) => serializer.collect_str(&format_args!("delete {key}")),
        }
    }
}
