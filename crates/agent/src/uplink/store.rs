//! The store as a worker has it: it reads the current values of a few keys, and nothing else.

use super::wire::{Call, CallError, KeyChange, Reply};
use super::{Uplink, wrong_reply};
use bytes::Bytes;
use regrow_model::key::LEADER;
use regrow_store::{
    BoxFuture, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Error, HashRequest,
    HashResponse, KeyValue, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse,
    LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, Result, Revision, Snapshot, Status, Store, TxnRequest, TxnResponse, Watch,
    WatchRequest,
};

impl Uplink {
    async fn read(&self, key: String, is_prefix: bool) -> std::result::Result<RangeResponse, CallError> {
        // Callers read that key only to learn the store's revision.
        let (found, revision) =
            match self.call(if key == LEADER { Call::CatchUp } else { Call::Read { key, is_prefix } }).await? {
                Reply::Done(revision) => (Vec::new(), revision),
                Reply::Keys(found, revision) => (KeyChange::decode_all(found)?, revision),
                Reply::Time(_) | Reply::Token(_) => return Err(wrong_reply()),
            };
        let kvs = Vec::from_iter(found.into_iter().map(|it| KeyValue {
            key: it.key.into(),
            value: it.value.map(Bytes::from_owner).unwrap_or_default(),
            mod_revision: Revision(it.revision.0),
            ..KeyValue::default()
        }));
        Ok(RangeResponse { revision: Revision(revision.0), more: false, count: kvs.len() as i64, kvs })
    }
}

impl Store for Uplink {
    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse>> {
        let is_prefix = request == RangeRequest::prefix(request.key.clone());
        if !is_prefix && request != RangeRequest::key(request.key.clone()) {
            return denied();
        }
        Box::pin(async move {
            self.read(String::from_utf8_lossy(&request.key).into_owned(), is_prefix).await.map_err(
                |error| match error {
                    CallError::Denied(reason) => Error::Denied { reason },
                    CallError::Conflict | CallError::Unavailable(_) => Error::Unavailable { reason: error.to_string() },
                },
            )
        })
    }

    fn put(&self, _: PutRequest) -> BoxFuture<'_, Result<PutResponse>> {
        denied()
    }

    fn delete_range(&self, _: DeleteRangeRequest) -> BoxFuture<'_, Result<DeleteRangeResponse>> {
        denied()
    }

    fn txn(&self, _: TxnRequest) -> BoxFuture<'_, Result<TxnResponse>> {
        denied()
    }

    fn compact(&self, _: CompactRequest) -> BoxFuture<'_, Result<CompactResponse>> {
        denied()
    }

    fn lease_grant(&self, _: LeaseGrantRequest) -> BoxFuture<'_, Result<LeaseGrantResponse>> {
        denied()
    }

    fn lease_revoke(&self, _: LeaseId) -> BoxFuture<'_, Result<LeaseRevokeResponse>> {
        denied()
    }

    fn lease_keep_alive(&self, _: LeaseId) -> BoxFuture<'_, Result<LeaseKeepAliveResponse>> {
        denied()
    }

    fn lease_time_to_live(&self, _: LeaseTimeToLiveRequest) -> BoxFuture<'_, Result<LeaseTimeToLiveResponse>> {
        denied()
    }

    fn leases(&self) -> BoxFuture<'_, Result<LeasesResponse>> {
        denied()
    }

    fn watch(&self, _: WatchRequest) -> BoxFuture<'_, Result<Watch>> {
        denied()
    }

    fn status(&self) -> BoxFuture<'_, Result<Status>> {
        denied()
    }

    fn hash(&self, _: HashRequest) -> BoxFuture<'_, Result<HashResponse>> {
        denied()
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot>> {
        denied()
    }
}

fn denied<T>() -> BoxFuture<'static, Result<T>> {
    Box::pin(async {
        Err(Error::Denied { reason: "a worker has no access to the store: ask a control node".to_owned() })
    })
}
