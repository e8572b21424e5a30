//! Operations on keys, all or none: read what they need, work them out in memory, and commit if that is unchanged.

use super::layout::{self, DELAY, HELD, META, Meta, Pair, Release, SESSION};
use super::snapshot::Snapshot;
use super::writes::Writes;
use crate::api::error::{Error, Result};
use bytes::Bytes;
use regrow_store::{LeaseId, PutRequest, RangeRequest, Store, TxnRequest};
use std::collections::BTreeMap;

/// How often a transaction is worked out again because another came first.
const TRIES_MAX: u32 = 64;

/// One operation.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) key: String,
    pub(crate) verb: Verb,
}

/// The action of an operation.
#[derive(Clone, Debug)]
pub(crate) enum Verb {
    /// Fails for a missing key if it `must_exist`.
    Get {
        must_exist: bool,
    },
    GetTree,
    Check(Condition),
    Set {
        value: Bytes,
        flags: u64,
        only_if: Condition,
    },
    Delete(Condition),
    DeleteTree,
    /// Takes the key from a session that has ended. `delay`: the lease that lasts as long as nobody may lock it.
    Expire {
        session: String,
        deletes: bool,
        delay: Option<LeaseId>,
    },
}

/// A precondition on a key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    Always,
    /// It was last changed at this index; 0: it does not exist.
    Index(u64),
    /// This session can lock it. A write does that.
    FreeFor(String),
    /// This session holds it. A write unlocks it.
    HeldBy(String),
}

/// Why an operation failed.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum Conflict {
    #[error("the key does not exist")]
    Missing,
    #[error("index is stale")]
    Index,
    #[error("lock is already held")]
    Locked,
    #[error("the key is in its lock delay")]
    Delayed,
    #[error("the session does not hold the lock")]
    NotHeld,
    /// Clients look for these words, and then create another session.
    #[error("invalid session {0:?}")]
    NoSession(String),
}

/// The outcome of a transaction.
pub(crate) enum Outcome {
    /// The revision, and the keys that the operations return.
    Done(u64, Vec<serde_json::Value>),
    /// The operation at this position failed. Nothing was changed.
    Failed(usize, Conflict),
}

/// Runs operations. It does not check permissions.
pub(crate) async fn run(store: &dyn Store, operations: &[Operation]) -> Result<Outcome> {
    for _ in 0..TRIES_MAX {
        let snapshot = Snapshot::read(store, operations.iter().flat_map(Operation::reads).collect()).await?;
        let mut work =
            Work { snapshot: &snapshot, pairs: snapshot.pairs(), writes: Writes::default(), results: Vec::new() };
        for (position, operation) in operations.iter().enumerate() {
            if let Err(conflict) = work.apply(operation) {
                return Ok(Outcome::Failed(position, conflict));
            }
        }
        let (success, mut revision) = (work.writes.into_operations(), snapshot.revision);
        if !success.is_empty() {
            // A lone write without a condition does not depend on the old value, so writers of one key do not conflict.
            let is_blind = matches!(operations, [Operation { verb: Verb::Set { only_if: Condition::Always, .. }, .. }]);
            let read = operations.iter().flat_map(Operation::reads).skip(usize::from(is_blind));
            let compare = read.flat_map(|range| snapshot.unchanged(&range)).collect();
            let answer = store.txn(TxnRequest { compare, success, failure: Vec::new() }).await?;
            if !answer.succeeded {
                continue;
            }
            revision = answer.revision;
        }
        let revision = revision.0.unsigned_abs();
        return Ok(Outcome::Done(revision, work.results.iter().map(|(key, it)| it.describe(key, revision)).collect()));
    }
    Err(Error::failed(format!("other clients changed the keys first, {TRIES_MAX} times in a row: try again")))
}

impl Operation {
    /// The ranges of the values that it is about.
    pub(super) fn values(&self) -> Vec<RangeRequest> {
        match self.verb {
            Verb::GetTree | Verb::DeleteTree => layout::tree(&self.key),
            _ => vec![RangeRequest::key(format!("/{}", self.key))],
        }
    }

    /// All that it reads, the values first.
    pub(super) fn reads(&self) -> Vec<RangeRequest> {
        let meta = format!("{META}{}", self.key);
        let more = match &self.verb {
            Verb::DeleteTree => return Vec::new(),
            Verb::GetTree => vec![RangeRequest::prefix(meta)],
            Verb::Set { only_if: Condition::FreeFor(session), .. } => {
                [meta, format!("{DELAY}{}", self.key), format!("{SESSION}{session}")].map(RangeRequest::key).into()
            }
            _ => vec![RangeRequest::key(meta)],
        };
        [self.values(), more].concat()
    }
}

/// A transaction that is being worked out.
struct Work<'a> {
    snapshot: &'a Snapshot,
    /// The keys as the operations so far have left them.
    pairs: BTreeMap<String, Pair>,
    writes: Writes,
    results: Vec<(String, Pair)>,
}

impl Work<'_> {
    fn apply(&mut self, Operation { key, verb }: &Operation) -> std::result::Result<(), Conflict> {
        let before = self.pairs.get(key).cloned();
        match verb {
            Verb::Get { must_exist: true } if before.is_none() => return Err(Conflict::Missing),
            Verb::Get { .. } => {
                let missing = || Pair { created: Some(0), modified: Some(0), ..Pair::default() };
                self.results.push((key.clone(), before.unwrap_or_else(missing)));
            }
            Verb::GetTree => {
                let below = self.pairs.iter().filter(|(other, _)| other.starts_with(key));
                self.results.extend(below.map(|(key, pair)| (key.clone(), pair.clone())));
            }
            Verb::Check(condition) => {
                self.check(key, condition)?;
                self.report(key);
            }
            Verb::Set { value, flags, only_if } => {
                self.check(key, only_if)?;
                let mut after = Pair { value: value.clone(), ..before.unwrap_or_default() };
                after.meta.flags = *flags;
                match only_if {
                    Condition::FreeFor(session) if after.meta.session.is_none() => {
                        self.lock(key, session, &mut after.meta)
                    }
                    Condition::HeldBy(_) => after.meta.session = None,
                    Condition::Always | Condition::Index(_) | Condition::FreeFor(_) => {}
                }
                self.write(key, Some(after));
                self.report(key);
            }
            Verb::Delete(_) if before.is_none() => {}
            Verb::Delete(condition) => {
                self.check(key, condition)?;
                self.write(key, None);
            }
            Verb::DeleteTree => {
                self.pairs.retain(|other, _| !other.starts_with(key));
                let meta = RangeRequest::prefix(format!("{META}{key}"));
                layout::tree(key).into_iter().chain([meta]).for_each(|range| self.writes.delete_range(range));
            }
            Verb::Expire { session, deletes, delay } => {
                self.writes.delete(format!("{HELD}{session}/{key}"));
                if let Some(mut after) = before.filter(|before| before.meta.session.as_ref() == Some(session)) {
                    after.meta.session = None;
                    self.write(key, (!deletes).then_some(after));
                    if let Some(lease) = *delay {
                        self.writes.put(PutRequest { lease, ..PutRequest::new(format!("{DELAY}{key}"), "") });
                    }
                }
            }
        }
        Ok(())
    }

    fn check(&self, key: &str, condition: &Condition) -> std::result::Result<(), Conflict> {
        let pair = self.pairs.get(key);
        let holder = pair.and_then(|pair| pair.meta.session.as_ref());
        let exists = |prefix: &str, name: &str| self.snapshot.stored.contains_key(&format!("{prefix}{name}"));
        match condition {
            Condition::Index(index) if pair.map_or(Some(0), |pair| pair.modified) != Some(*index) => {
                Err(Conflict::Index)
            }
            Condition::HeldBy(session) if holder != Some(session) => Err(Conflict::NotHeld),
            Condition::FreeFor(session) if !exists(SESSION, session) => Err(Conflict::NoSession(session.clone())),
            Condition::FreeFor(session) if holder.is_some_and(|holder| holder != session) => Err(Conflict::Locked),
            Condition::FreeFor(_) if exists(DELAY, key) => Err(Conflict::Delayed),
            Condition::Always | Condition::Index(_) | Condition::HeldBy(_) | Condition::FreeFor(_) => Ok(()),
        }
    }

    fn lock(&mut self, key: &str, session: &str, meta: &mut Meta) {
        meta.lock_index += 1;
        meta.session = Some(session.to_owned());
        let record = &self.snapshot.stored[&format!("{SESSION}{session}")];
        let release: Release = serde_json::from_slice(&record.value).unwrap_or_default();
        self.writes.put_json(format!("{HELD}{session}/{key}"), &release);
    }

    /// Sets or deletes a key. Writing what is there already wakes no watcher.
    fn write(&mut self, key: &str, after: Option<Pair>) {
        if self.pairs.get(key) == after.as_ref() {
            return;
        }
        let before = self.pairs.remove(key).map(|pair| pair.meta).unwrap_or_default();
        let meta = after.as_ref().map(|pair| pair.meta.clone()).unwrap_or_default();
        if let Some(session) = before.session.as_ref().filter(|_| before.session != meta.session) {
            self.writes.delete(format!("{HELD}{session}/{key}"));
        }
        if meta != before {
            match meta == Meta::default() {
                true => self.writes.delete(format!("{META}{key}")),
                false => self.writes.put_json(format!("{META}{key}"), &meta),
            }
        }
        let Some(after) = after else { return self.writes.delete(format!("/{key}")) };
        self.writes.put(PutRequest::new(format!("/{key}"), after.value.clone()));
        self.pairs.insert(key.to_owned(), Pair { modified: None, ..after });
    }

    /// Returns a key without its value.
    fn report(&mut self, key: &str) {
        let pair = self.pairs.get(key).map(|pair| Pair { value: Bytes::new(), ..pair.clone() });
        self.results.extend(pair.map(|pair| (key.to_owned(), pair)));
    }
}
