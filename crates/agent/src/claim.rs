//! Keys that one agent holds under its lease: the name of its node, and the leadership.

use crate::store_contact::LEASE_SECONDS;
use regrow_model::{Name, Revision};
use regrow_node::fence::Fence;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, KeyValue, LeaseId, Op, OpResponse, PutRequest,
    RangeRequest, Store, TxnRequest,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// How often the lease is kept alive: a third of it, as etcd's clients do.
pub(crate) const RENEWAL: Duration = Duration::from_millis(LEASE_SECONDS as u64 * 1000 / 3);

/// Another agent, on another data folder or on a copy of this one, is alive under this name. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[error(
    "another agent is alive as node `{0}` on this store\n  give this one another name with --node; if that agent \
     is dead, its claim ends {LEASE_SECONDS} s after it, a worker's after up to 20 s: start this one again then"
)]
pub(crate) struct NameTaken(pub(crate) Name);

/// The holder of a record under a lease.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    /// The node.
    pub(crate) node: String,
    /// The data folder's own id: tells a restart of an agent from another one of the same name.
    pub(crate) agent: String,
    /// Tells a restart from an agent on a copy of the data folder. `None`: that folder has the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lock: Option<String>,
}

impl Holder {
    /// Whether a record is of an earlier agent on the same data folder.
    pub(crate) fn succeeds(&self, record: &[u8]) -> bool {
        serde_json::from_slice(record).is_ok_and(|Holder { node, agent, lock }| {
            let is_copy = lock.zip(self.lock.as_ref()).is_some_and(|(theirs, ours)| theirs != *ours);
            node == self.node && agent == self.agent && !is_copy
        })
    }

    /// Puts this agent's record at `key` under its lease, if nobody else's is there; where it was created, then. What
    /// an agent before this one on the same data folder has left is taken over, `anew` with another creation.
    pub(crate) async fn take(
        &self,
        store: &dyn Store,
        lease: LeaseId,
        key: &str,
        anew: bool,
    ) -> Result<Option<Revision>, Error> {
        self.take_with(store, lease, key, anew, None).await
    }

    /// The same, with another write in the transaction that creates the key.
    pub(crate) async fn take_with(
        &self,
        store: &dyn Store,
        lease: LeaseId,
        key: &str,
        anew: bool,
        other_write: Option<Op>,
    ) -> Result<Option<Revision>, Error> {
        let holder = serde_json::to_vec(self).expect("texts always serialise");
        let put = Op::Put(PutRequest { lease, ..PutRequest::new(key.to_owned(), holder) });
        loop {
            let request = TxnRequest {
                compare: vec![Compare::new(
                    key.to_owned(),
                    CompareOp::Equal,
                    CompareTarget::CreateRevision(regrow_store::Revision(0)),
                )],
                success: [put.clone()].into_iter().chain(other_write.clone()).collect(),
                failure: vec![Op::Range(RangeRequest::key(key.to_owned()))],
            };
            let answer = store.txn(request).await?;
            if answer.succeeded {
                return Ok(Some(Revision(answer.revision.0)));
            }
            let Some(found) = answer.responses.into_iter().next().and_then(found) else { continue };
            if found.lease == lease {
                return Ok(Some(Revision(found.create_revision.0)));
            }
            if !self.succeeds(&found.value) {
                return Ok(None);
            }
            let step = if anew { Op::DeleteRange(DeleteRangeRequest::key(key.to_owned())) } else { put.clone() };
            let target = CompareTarget::ModRevision(found.mod_revision);
            let compare = vec![Compare::new(key.to_owned(), CompareOp::Equal, target)];
            store.txn(TxnRequest { compare, success: vec![step], failure: Vec::new() }).await?;
        }
    }
}

/// The store has renewed the lease, which now lasts at least `until` then.
pub(crate) fn extend_fence(fence: &Fence, until: Instant) {
    if let Err(error) = fence.extend(until.saturating_duration_since(Instant::now())) {
        tracing::error!("cannot guard the instances of groups with `at_most_one`: {error}");
    }
}

/// The record that a read of one key has found.
pub(crate) fn found(response: OpResponse) -> Option<KeyValue> {
    match response {
        OpResponse::Range(found) => found.kvs.into_iter().next(),
        OpResponse::Put(_) | OpResponse::DeleteRange(_) | OpResponse::Txn(_) => None,
    }
}
