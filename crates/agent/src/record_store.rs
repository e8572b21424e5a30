//! The store as the reconciler uses it: load, watch, commit.

use super::staged_commits::{self, Staged};
use crate::group_commit::{self, GroupCommit};
use crate::uplink::Uplink;
use bytes::Bytes;
use regrow_client::exit::{Code, Failure};
use regrow_control::metrics::Tally;
use regrow_control::reconcile::CommitError;
use regrow_model::desired::NodeGoal;
use regrow_model::key::{Change, FILES, JOBS, LEADER, REMOVED, ROOT, Record};
use regrow_model::{Key, Name, Revision};
use regrow_node::clock::now;
use regrow_plan::{StoreChange, Transaction};
use regrow_store::relocate::Switch;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, EventKind, KeyValue, LeaseId, Op, PutRequest,
    RangeRequest, Store, TxnRequest, Watch, WatchItem, WatchRequest, prefix_end,
};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The key prefix of desired records.
const DESIRED: &str = "/regrow/desired/";

/// The key prefix of node records.
pub(super) const NODES: &str = "/regrow/observed/node/";

/// The prefixes of the records that end with their node's lease.
const LEASED: [&str; 2] = [NODES, "/regrow/observed/session/"];

/// Prefixes with much data that no planner needs, in the order of keys.
const OUTSIDE_VIEW: [&str; 2] = [FILES, JOBS];

/// Times that the records are read again because their revision was compacted in between.
const OWN_TRIES: u32 = 10;

/// Comparisons of a transaction besides those of the keys that it expects.
const COMPARES_MAX: usize = 2;

/// How long a store elsewhere may take to commit. etcd answers only after 7 s if its leader has failed with the request,
/// although the next leader is there after 2 s. Trying again is safe: what a commit is computed from is compared.
const COMMIT_MAX: Duration = Duration::from_secs(3);

/// The lease that the agent's own records are put under.
#[derive(Clone, Debug, Default)]
pub struct Lease(Arc<AtomicI64>);

impl Lease {
    pub(crate) fn set(&self, id: LeaseId) {
        self.0.store(id.0, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> LeaseId {
        LeaseId(self.0.load(Ordering::Relaxed))
    }
}

/// A store, and nothing else of the world.
#[derive(Clone)]
pub struct RecordStore {
    store: Arc<dyn Store>,
    groups: Arc<GroupCommit>,
    lease: Lease,
    /// The prefix of the ids of this agent's staged changes.
    author: String,
    route: WriteRoute,
    staged: Arc<AtomicI64>,
    /// Counts of the recorded events, for monitoring.
    tally: Arc<Mutex<Tally>>,
}

/// The way of an agent's transactions to the store.
#[derive(Clone)]
pub(crate) enum WriteRoute {
    /// The store itself, wherever it is now.
    Direct(Switch),
    /// Through a control node.
    Uplink(Uplink),
}

impl RecordStore {
    pub(super) fn new(store: Arc<dyn Store>, lease: Lease, node: &Name, route: WriteRoute) -> RecordStore {
        let staged = i64::try_from(now().0).unwrap_or(0);
        let (author, staged) = (format!("{node}/"), Arc::new(AtomicI64::new(staged)));
        RecordStore {
            groups: GroupCommit::new(store.clone()),
            store,
            lease,
            author,
            route,
            staged,
            tally: Arc::default(),
        }
    }

    /// The connection of a worker; `None` on a control node.
    pub(crate) fn uplink(&self) -> Option<&Uplink> {
        match &self.route {
            WriteRoute::Direct(_) => None,
            WriteRoute::Uplink(uplink) => Some(uplink),
        }
    }

    /// Finishes what was decided and not done when an agent died.
    pub(super) async fn recover(&self) -> Result<(), Error> {
        staged_commits::recover(&*self.store, &self.author).await
    }

    /// Every change from a revision on.
    pub(super) async fn resume(&self, from: Revision) -> Result<Watch, Error> {
        self.store.watch(WatchRequest::prefix("").from(regrow_store::Revision(from.0))).await
    }

    /// Everything of Regrow's own, and a watch that goes on from there.
    pub async fn load(&self) -> Result<(Vec<StoreChange>, Revision, Watch), Error> {
        let (changes, revision) = self.read_own().await?;
        // Every key is watched: the view's revision must keep up with commits to any of them.
        let watch = self.resume(Revision(revision.0 + 1)).await?;
        Ok((changes, revision, watch))
    }

    /// The records that the reconciler knows, all at one revision.
    async fn read_own(&self) -> Result<(Vec<StoreChange>, Revision), Error> {
        let mut tries = 0;
        loop {
            match self.read_ranges().await {
                Err(Error::Compacted { .. }) if tries < OWN_TRIES => tries += 1,
                result => return result,
            }
        }
    }

    /// Reads what is before, between and after the prefixes of [`OUTSIDE_VIEW`].
    async fn read_ranges(&self) -> Result<(Vec<StoreChange>, Revision), Error> {
        let starts = [Bytes::from(ROOT)].into_iter().chain(OUTSIDE_VIEW.map(|prefix| prefix_end(prefix.as_bytes())));
        let ends = OUTSIDE_VIEW.map(Bytes::from).into_iter().chain([prefix_end(ROOT.as_bytes())]);
        let (mut all, mut first) = (Vec::new(), None);
        for (key, range_end) in starts.zip(ends) {
            let request = RangeRequest { range_end, revision: first.unwrap_or_default(), ..RangeRequest::key(key) };
            let found = self.store.range(request).await?;
            first.get_or_insert(found.revision);
            all.extend(found.kvs.into_iter().filter_map(change));
        }
        Ok((all, Revision(first.unwrap_or_default().0)))
    }

    /// Takes back an order to stop everything, whether it was carried out or cut short.
    pub(super) async fn end_halt(&self) -> Result<(), Error> {
        self.store.delete_range(DeleteRangeRequest::key(Key::Halt.to_string())).await.map(drop)
    }

    /// An agent that starts is in the cluster again, whatever it was asked for before. A drained node stays drained.
    pub(super) async fn end_leave(&self, node: &Name) -> Result<(), Error> {
        let key = Key::DesiredNode(node.clone());
        let answer = self.store.range(RangeRequest::key(key.to_string())).await?;
        let Some(found) = answer.kvs.first() else { return Ok(()) };
        match Record::from_json(&key, &found.value) {
            Ok(Record::DesiredNode(_, wanted)) if wanted.goal != NodeGoal::Drain => {
                self.store.delete_range(DeleteRangeRequest::key(key.to_string())).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// The keys under a prefix.
    pub async fn read(&self, prefix: &str) -> Result<(Vec<StoreChange>, Revision), Error> {
        let answer = self.store.range(RangeRequest::prefix(prefix.to_owned())).await?;
        Ok((answer.kvs.into_iter().filter_map(change).collect(), Revision(answer.revision.0)))
    }

    /// A watch of one prefix from now on.
    pub async fn watch(&self, prefix: &'static str) -> Result<Watch, Error> {
        self.store.watch(WatchRequest::prefix(prefix)).await
    }

    /// Counts of the events that this agent has recorded since it started.
    pub fn tally(&self) -> Tally {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Commits a transaction whole, or not at all.
    pub async fn commit(&self, transaction: Transaction) -> Result<Revision, CommitError> {
        let tally = Tally::of(&transaction.changes);
        let revision = self.write(transaction, self.lease.get()).await?;
        self.tally.lock().unwrap_or_else(PoisonError::into_inner).add(tally);
        Ok(revision)
    }

    /// The same for the worker with this lease, which counts its events itself.
    pub(crate) async fn commit_for_worker(
        &self,
        transaction: Transaction,
        lease: LeaseId,
    ) -> Result<Revision, CommitError> {
        self.write(transaction, lease).await
    }

    async fn write(&self, transaction: Transaction, lease: LeaseId) -> Result<Revision, CommitError> {
        let switch = match &self.route {
            WriteRoute::Direct(switch) => switch,
            // Events do not come back to a worker.
            WriteRoute::Uplink(uplink) => {
                return uplink.commit(&transaction).await.inspect(|_| log_events(&transaction));
            }
        };
        let removes = |change: &Change| matches!(change, Change::Delete(key) if key.to_string().starts_with(DESIRED));
        let marked = transaction.changes.iter().any(removes).then(|| (REMOVED.to_owned(), Some(b"{}".to_vec())));
        let written = transaction.changes.iter().map(|change| match change {
            Change::Put(record) => (record.key().to_string(), Some(record.to_json())),
            Change::Delete(key) => (key.to_string(), None),
        });
        let changes: Vec<(String, Option<Vec<u8>>)> = written.chain(marked).collect();
        let size = |(key, value): &(String, Option<Vec<u8>>)| {
            key.len() + value.as_ref().map_or(0, Vec::len) + staged_commits::OP_BYTES
        };
        let bytes: usize = changes.iter().map(size).sum();
        let most = switch.txn_ops_max(TXN_OPS_MAX).saturating_sub(COMPARES_MAX);
        if changes.len() > most || transaction.expect.len() > most || bytes > staged_commits::BYTES_MAX {
            return self.commit_staged(&transaction, changes).await;
        }
        let expect = transaction.expect.iter().map(|(key, revision)| {
            let target = CompareTarget::ModRevision(regrow_store::Revision(revision.0));
            Compare::new(key.to_string(), CompareOp::Equal, target)
        });
        let success = changes.into_iter().map(|(key, value)| match value {
            Some(value) if LEASED.iter().any(|prefix| key.starts_with(prefix)) => {
                Op::Put(PutRequest { lease, ..PutRequest::new(key, value) })
            }
            Some(value) => Op::Put(PutRequest::new(key, value)),
            None => Op::DeleteRange(DeleteRangeRequest::key(key)),
        });
        let compare = expect.chain(transaction.fence.map(fence)).collect();
        let request = TxnRequest { compare, success: success.collect(), failure: Vec::new() };
        let late = || Error::Unavailable {
            reason: format!("no answer in {} s, so it may be done or not", COMMIT_MAX.as_secs()),
        };
        let answer = match switch.is_hosted() {
            true => group_commit::send(&*self.store, request).await,
            false => tokio::time::timeout(COMMIT_MAX, self.groups.commit(request, most))
                .await
                .unwrap_or_else(|_| Err(late())),
        };
        match answer {
            Ok(Some(revision)) => Ok(Revision(revision.0)),
            Ok(None) => Err(CommitError::Conflict),
            Err(error) => Err(CommitError::Unavailable(error.to_string())),
        }
    }

    /// The same for what is too much for one transaction. In place of each key's revision those of whole families are
    /// compared: nothing of them may be newer than the view that the changes were computed from.
    async fn commit_staged(
        &self,
        transaction: &Transaction,
        changes: Vec<(String, Option<Vec<u8>>)>,
    ) -> Result<Revision, CommitError> {
        let newer = regrow_store::Revision(transaction.base.0 + 1);
        let families: BTreeSet<String> = transaction.expect.iter().map(|(key, _)| family(&key.to_string())).collect();
        let unchanged = families.into_iter().map(|family| {
            let range_end = if family.ends_with('/') { prefix_end(family.as_bytes()) } else { Bytes::new() };
            let target = CompareTarget::ModRevision(newer);
            Compare { range_end, ..Compare::new(family, CompareOp::Less, target) }
        });
        let removed = Compare::new(REMOVED, CompareOp::Less, CompareTarget::ModRevision(newer));
        let compare = unchanged.chain([removed]).chain(transaction.fence.map(fence)).collect();
        let number = self.staged.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}{number}", self.author);
        match staged_commits::commit(&*self.store, &id, changes, compare).await {
            Ok(Staged::Decided(revision)) => Ok(revision),
            Ok(Staged::Conflict) => Err(CommitError::Conflict),
            Err(error) => Err(CommitError::Unavailable(error.to_string())),
        }
    }
}

fn log_events(transaction: &Transaction) {
    for change in &transaction.changes {
        if let Change::Put(Record::Event(_, event)) = change {
            crate::events::log(event);
        }
    }
}

pub(crate) fn change(kv: KeyValue) -> Option<StoreChange> {
    Some(StoreChange {
        key: String::from_utf8(kv.key.to_vec()).ok()?,
        value: Some(kv.value.as_ref().into()),
        revision: Revision(kv.mod_revision.0),
    })
}

/// This agent still leads.
fn fence(created: Revision) -> Compare {
    let created = CompareTarget::CreateRevision(regrow_store::Revision(created.0));
    Compare::new(LEADER, CompareOp::Equal, created)
}

/// The keys that a key is of: those beside it, or itself where it has no siblings.
fn family(key: &str) -> String {
    let up_to = key.rfind('/').map_or(0, |slash| slash + 1);
    let parent = &key[..up_to];
    if matches!(parent, "/regrow/desired/" | "/regrow/observed/") { key.to_owned() } else { parent.to_owned() }
}

/// Converts a watch item to changes for the reconciler. Keys that are neither Regrow's own nor under one of `prefixes`,
/// and those of the queue of runs, only advance the revision.
pub(super) fn changes(item: WatchItem, prefixes: &[String]) -> (Vec<StoreChange>, Revision) {
    match item {
        WatchItem::Progress { revision } => (Vec::new(), Revision(revision.0)),
        WatchItem::Events { revision, events } => {
            // A member of etcd that catches up says where the store is, not how far these events go; every revision
            // has an event.
            let revision = events.last().map_or(revision, |event| event.kv.mod_revision);
            let changes = events.into_iter().filter_map(|event| {
                let key = String::from_utf8(event.kv.key.to_vec()).ok()?;
                let own = key.starts_with(ROOT) && !OUTSIDE_VIEW.iter().any(|prefix| key.starts_with(prefix));
                let wanted = own || prefixes.iter().any(|prefix| key.starts_with(prefix.as_str()));
                wanted.then(|| StoreChange {
                    key,
                    value: (event.kind == EventKind::Put).then(|| event.kv.value.as_ref().into()),
                    revision: Revision(event.kv.mod_revision.0),
                })
            });
            (changes.collect(), Revision(revision.0))
        }
    }
}

/// Operations of one of our own transactions: a spec is applied whole, and it may have
/// [`regrow_model::limits::OBJECTS_MAX`] objects of each kind. Clients of the etcd API have etcd's limit.
pub(crate) const TXN_OPS_MAX: usize = 8 * regrow_model::limits::OBJECTS_MAX;

/// The error of an agent that cannot start for its store.
pub fn unavailable(error: regrow_store::Error) -> Failure {
    let code = if error.is_retryable() { Code::Unreachable } else { Code::Failed };
    Failure::new(code, format!("cannot write this agent's records to the store: {error}"))
}
