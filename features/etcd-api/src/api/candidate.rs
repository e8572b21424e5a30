//! The queue under a name that locks and elections by RPC share.
//!
//! **Flow.** A candidate is a key under `NAME/`, attached to its client's lease. It waits until there is no older one.
//! Clients that do this themselves (`concurrency` in Go, `etcdctl lock`) use the same keys, so all of them share one
//! queue.
//!
//! **Guarantees.** When a client cancels the call or disconnects while it waits, its key is deleted.
//!
//! Source: etcd's `client/v3/concurrency/{mutex,election,key}.go`.

use std::sync::Arc;

use bytes::Bytes;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, EventKind, KeyValue, LeaseGrantRequest, LeaseId, Op,
    OpResponse, PutRequest, RangeRequest, Revision, SortOrder, SortTarget, Store, TxnRequest, WatchItem, WatchRequest,
};
use tokio::{runtime::Handle, sync::OwnedSemaphorePermit};

use super::{EtcdApi, limits::WATCHES_MAX};

/// Seconds of the lease for a request without one. It is not renewed. *etcd*: 60.
const LEASE_SECONDS: i64 = 60;

/// A key in the queue.
pub(super) struct Candidate {
    pub(super) key: Bytes,
    pub(super) lease: LeaseId,
    /// The revision that created the key: its place in the queue.
    pub(super) created: Revision,
    /// The store's revision when the key was put, or found.
    pub(super) entered: Revision,
    /// The key's earlier value; `None`: it is new.
    pub(super) found: Option<KeyValue>,
    prefix: Bytes,
    /// Deletes the key when the call is cancelled.
    leaving: Leaving,
    _room: OwnedSemaphorePermit,
}

/// The prefix of all keys under a name.
pub(super) fn prefix(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

impl EtcdApi {
    /// Adds a key to the queue, unless the lease has one there already.
    pub(super) async fn candidate(&self, name: &[u8], lease: i64, value: Bytes) -> Result<Candidate, Error> {
        let room = self.room.clone().try_acquire_owned().map_err(|_| Error::TooManyWatches { max: WATCHES_MAX })?;
        let lease = match LeaseId(lease) {
            LeaseId::NONE => {
                let request = LeaseGrantRequest { id: LeaseId::NONE, ttl: LEASE_SECONDS };
                self.store.lease_grant(request).await?.id
            }
            lease => self.store.lease_keep_alive(lease).await?.id,
        };
        let prefix = prefix(name);
        let key: Bytes = [&prefix[..], format!("{:x}", lease.0).as_bytes()].concat().into();
        let request = TxnRequest {
            compare: vec![created(&key, Revision(0))],
            success: vec![Op::Put(PutRequest { lease, ..PutRequest::new(key.clone(), value) })],
            failure: vec![Op::Range(RangeRequest::key(key.clone()))],
        };
        let answer = self.store.txn(request).await?;
        let found = answer.responses.into_iter().find_map(|response| match response {
            OpResponse::Range(found) => found.kvs.into_iter().next(),
            _ => None,
        });
        let entered = answer.revision;
        let created = found.as_ref().map_or(entered, |kv| kv.create_revision);
        let leaving = Leaving { store: self.store.clone(), key: key.clone(), created, stays: false };
        Ok(Candidate { key, lease, created, entered, found, prefix, leaving, _room: room })
    }
}

impl Candidate {
    /// Waits until no older key is left.
    pub(super) async fn wait(&mut self, store: &dyn Store) -> Result<(), Error> {
        loop {
            let older = RangeRequest {
                max_create_revision: Revision(self.created.0 - 1),
                sort_order: SortOrder::Descend,
                sort_target: SortTarget::Create,
                limit: 1,
                ..RangeRequest::prefix(self.prefix.clone())
            };
            let found = store.range(older).await?;
            let Some(before) = found.kvs.into_iter().next() else {
                self.leaving.stays = true;
                return Ok(());
            };
            until_deleted(store, before.key, found.revision).await?;
        }
    }
}

/// Waits until a key that was there at a revision is deleted; it may return sooner.
async fn until_deleted(store: &dyn Store, key: Bytes, at: Revision) -> Result<(), Error> {
    let mut watch = store.watch(WatchRequest { no_put: true, ..WatchRequest::key(key).from(at.next()) }).await?;
    loop {
        match watch.next().await {
            Some(Ok(WatchItem::Events { events, .. }))
                if events.iter().any(|event| event.kind == EventKind::Delete) =>
            {
                return Ok(());
            }
            Some(Ok(_)) => {}
            // The events are no longer available: the caller reads the queue again.
            Some(Err(Error::Compacted { .. })) | None => return Ok(()),
            Some(Err(error)) => return Err(error),
        }
    }
}

/// The condition that a key was created at a revision.
pub(super) fn created(key: &Bytes, at: Revision) -> Compare {
    Compare::new(key.clone(), CompareOp::Equal, CompareTarget::CreateRevision(at))
}

/// Deletes a key when this is dropped, unless its turn has come.
struct Leaving {
    store: Arc<dyn Store>,
    key: Bytes,
    created: Revision,
    stays: bool,
}

impl Drop for Leaving {
    fn drop(&mut self) {
        // Without a runtime the process is ending, and the lease will delete the key.
        let (false, Ok(runtime)) = (self.stays, Handle::try_current()) else { return };
        let (store, key) = (self.store.clone(), std::mem::take(&mut self.key));
        let compare = vec![created(&key, self.created)];
        runtime.spawn(async move {
            let success = vec![Op::DeleteRange(DeleteRangeRequest::key(key))];
            if let Err(error) = store.txn(TxnRequest { compare, success, failure: Vec::new() }).await {
                tracing::warn!(%error, "cannot delete the key of a cancelled call: it stays until its lease ends");
            }
        });
    }
}
