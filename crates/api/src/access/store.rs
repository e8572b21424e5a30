//! A store that does only what one caller may do.
//!
//! **Guarantees.** A request reaches the store only if the caller may make it. A transaction is checked as a whole,
//! with both branches and all nested ones, before any of it is done. If a lease has keys that the caller may not
//! change, the caller can neither revoke it, nor keep it alive, nor attach another key to it: else the lease's owner
//! could no longer use it. Watches end with the caller's credentials.
//!
//! **Caveats.** Another client may attach a key to a lease between the check of its keys and the request, as in etcd.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use regrow_control::access::{Access, Asked, Identity, Span, Visibility};
use regrow_model::database;
use regrow_store::{
    BoxFuture, CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, Error, HashRequest,
    HashResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse, Op, PutRequest, PutResponse, RangeRequest,
    RangeResponse, Result, Snapshot, Status, Store, TxnRequest, TxnResponse, Watch, WatchRequest,
};

use super::{
    RequestContext,
    audit::{Outcome, Target},
    filter, repeats,
    share::{Claim, CostClass},
};

/// See the module.
pub struct GuardedStore {
    inner: Arc<dyn Store>,
    context: RequestContext,
    /// Permissions were checked before; changes are still logged.
    is_checked: bool,
}

impl GuardedStore {
    /// The store as the caller of `context` may use it.
    pub fn new(inner: Arc<dyn Store>, context: RequestContext) -> GuardedStore {
        GuardedStore { inner, context, is_checked: false }
    }

    /// For an API that has checked the permissions of a request itself, and needs more keys than the caller may see to
    /// answer it.
    pub fn already_checked(inner: Arc<dyn Store>, context: RequestContext) -> GuardedStore {
        GuardedStore { inner, context, is_checked: true }
    }

    fn may(&self, asked: &Asked<'_>, did: &'static str, what: impl FnOnce() -> Target) -> Result<Visibility> {
        if self.is_checked {
            return Ok(self.context.caller().check_valid().map(|()| Visibility::Whole)?);
        }
        Ok(self.context.may(asked, did, what)?)
    }

    /// Whether changes are logged. Those of agents and of databases are not: there are many, and events report them.
    fn is_logged(&self) -> bool {
        match self.context.caller().identity() {
            Some(Identity::Node { .. }) => false,
            Some(Identity::Token { id, grant }) => {
                let has_only_database_keys = matches!(&grant.prefixes[..], [only] if only.starts_with(database::KEYS));
                !(id.starts_with(database::TOKEN_PREFIX) && has_only_database_keys)
            }
            Some(_) | None => true,
        }
    }

    /// Logs the result of a change.
    fn done<T>(
        &self,
        did: &'static str,
        what: Target,
        result: Result<T>,
        revision: impl FnOnce(&T) -> i64,
    ) -> Result<T> {
        let outcome = match &result {
            Ok(answer) => Outcome::Done(Some(revision(answer))),
            Err(error) => Outcome::Failed(error.to_string()),
        };
        self.context.record(did, what, outcome);
        result
    }

    /// Whether the keys of a lease are checked before it is changed.
    fn checks_leases(&self) -> bool {
        !self.is_checked && !self.context.caller().is_unrestricted()
    }

    async fn may_change(&self, id: LeaseId, did: &'static str) -> Result<()> {
        self.may(&Asked::Leases(Access::Write), did, || Target::Named(format!("lease/{id}")))?;
        if self.checks_leases() { self.may_change_keys(id, did).await } else { Ok(()) }
    }

    /// Checks the leases that keys are to be attached to. The store refuses leases that do not exist.
    async fn may_attach(&self, leases: BTreeSet<LeaseId>, did: &'static str) -> Result<()> {
        for id in leases {
            match self.may_change_keys(id, did).await {
                Ok(()) | Err(Error::LeaseNotFound(_)) => {}
                Err(Error::Denied { reason }) => {
                    return Err(Error::Denied { reason: format!("lease {id} has keys of others: {reason}") });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Checks every key that is attached to a lease.
    async fn may_change_keys(&self, id: LeaseId, did: &'static str) -> Result<()> {
        let lease = self.inner.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await?;
        for key in &lease.keys {
            self.may(&Asked::Keys(Access::Write, Span::key(key)), did, || Target::Named(format!("lease/{id}")))?;
        }
        Ok(())
    }

    /// Checks a whole transaction, except for the keys of its leases. `spans`: gets the ranges that it may change.
    fn may_txn(&self, request: &TxnRequest, spans: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        let mut one = |access, key: &Bytes, end: &Bytes| {
            let did = if access == Access::Write { "txn" } else { "read" };
            let what = || Target::Keys(vec![(key.clone(), end.clone())]);
            match self.may(&Asked::Keys(access, Span::new(key, end)), did, what)?.hidden() {
                None => {}
                // A range without the hidden keys is two ranges, which a transaction cannot return as one.
                Some(hidden) => {
                    let who = self.context.caller().name();
                    let reason = format!("{who} may not read {hidden}: leave it out of a transaction's ranges");
                    self.context.record(did, what(), Outcome::Refused(reason.clone()));
                    return Err(Error::Denied { reason });
                }
            }
            if access == Access::Write {
                spans.push((key.clone(), end.clone()));
            }
            Ok(())
        };
        let mut inner = Vec::new();
        for compare in &request.compare {
            one(Access::Read, &compare.key, &compare.range_end)?;
        }
        for op in request.success.iter().chain(&request.failure) {
            match op {
                Op::Range(range) => one(Access::Read, &range.key, &range.range_end)?,
                Op::Put(put) => one(Access::Write, &put.key, &Bytes::new())?,
                Op::DeleteRange(delete) => one(Access::Write, &delete.key, &delete.range_end)?,
                Op::Txn(txn) => inner.push(txn),
            }
        }
        // The decoder allows a depth of about 50.
        inner.into_iter().try_for_each(|txn| self.may_txn(txn, spans))
    }

    /// The claim that a transaction makes on the caller's share, if it can read much.
    fn claim_for(&self, request: &TxnRequest) -> Result<Option<Claim>> {
        let mut reads = Vec::new();
        reads_of(request, &mut reads);
        let ranges = reads.iter().filter(|read| !read.range_end.is_empty()).count();
        let lane = match (ranges, reads.len()) {
            (0, ..=4) => return Ok(None),
            (0 | 1, _) => CostClass::Stored,
            _ => CostClass::Chosen,
        };
        let Some(claim) = Claim::new(&self.context, lane) else { return Ok(None) };
        repeats::check(reads).map_err(|reason| Error::Denied { reason })?;
        Ok(Some(claim))
    }
}

fn reads_of<'a>(request: &'a TxnRequest, reads: &mut Vec<&'a RangeRequest>) {
    for op in request.success.iter().chain(&request.failure) {
        match op {
            Op::Range(range) => reads.push(range),
            Op::Txn(txn) => reads_of(txn, reads),
            Op::Put(_) | Op::DeleteRange(_) => {}
        }
    }
}

/// Makes a call when the caller's share has room for it.
fn in_turn<'a, T: 'a>(claim: Option<Claim>, call: impl FnOnce() -> BoxFuture<'a, T> + Send + 'a) -> BoxFuture<'a, T> {
    let Some(claim) = claim else { return call() };
    Box::pin(async move {
        let _units = claim.take().await;
        call().await
    })
}

/// The leases that a transaction may attach keys to.
fn leases_of(request: &TxnRequest, leases: &mut BTreeSet<LeaseId>) {
    for op in request.success.iter().chain(&request.failure) {
        match op {
            Op::Put(put) if put.lease != LeaseId::NONE => _ = leases.insert(put.lease),
            Op::Txn(txn) => leases_of(txn, leases),
            Op::Put(_) | Op::Range(_) | Op::DeleteRange(_) => {}
        }
    }
}

fn refuse<T: Send + 'static>(error: Error) -> BoxFuture<'static, Result<T>> {
    Box::pin(std::future::ready(Err(error)))
}

impl Store for GuardedStore {
    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse>> {
        let asked = Asked::Keys(Access::Read, Span::new(&request.key, &request.range_end));
        let what = || Target::Keys(vec![(request.key.clone(), request.range_end.clone())]);
        let hidden = match self.may(&asked, "read", what) {
            Ok(visibility) => visibility.hidden(),
            Err(error) => return refuse(error),
        };
        let claim = if request.range_end.is_empty() { None } else { Claim::new(&self.context, CostClass::Stored) };
        in_turn(claim, move || match hidden {
            None => self.inner.range(request),
            Some(hidden) => Box::pin(filter::range(&*self.inner, request, hidden)),
        })
    }

    fn put(&self, request: PutRequest) -> BoxFuture<'_, Result<PutResponse>> {
        let asked = Asked::Keys(Access::Write, Span::key(&request.key));
        if let Err(error) = self.may(&asked, "put", || Target::Key(request.key.clone())) {
            return refuse(error);
        }
        if !self.is_logged() {
            return self.inner.put(request);
        }
        Box::pin(async move {
            // A put that keeps its key's lease attaches nothing.
            if request.lease != LeaseId::NONE && self.checks_leases() {
                self.may_attach(BTreeSet::from([request.lease]), "put").await?;
            }
            let key = request.key.clone();
            self.done("put", Target::Key(key), self.inner.put(request).await, |answer| answer.revision.0)
        })
    }

    fn delete_range(&self, request: DeleteRangeRequest) -> BoxFuture<'_, Result<DeleteRangeResponse>> {
        let asked = Asked::Keys(Access::Write, Span::new(&request.key, &request.range_end));
        let what = || Target::Keys(vec![(request.key.clone(), request.range_end.clone())]);
        if let Err(error) = self.may(&asked, "delete", what) {
            return refuse(error);
        }
        if !self.is_logged() {
            return self.inner.delete_range(request);
        }
        let what = what();
        Box::pin(async move {
            self.done("delete", what, self.inner.delete_range(request).await, |answer| answer.revision.0)
        })
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'_, Result<TxnResponse>> {
        let mut spans = Vec::new();
        if let Err(error) = self.may_txn(&request, &mut spans) {
            return refuse(error);
        }
        let claim = match self.claim_for(&request) {
            Ok(claim) => claim,
            Err(error) => return refuse(error),
        };
        if spans.is_empty() || !self.is_logged() {
            return in_turn(claim, move || self.inner.txn(request));
        }
        let mut leases = BTreeSet::new();
        if self.checks_leases() {
            leases_of(&request, &mut leases);
        }
        in_turn(claim, move || {
            Box::pin(async move {
                self.may_attach(leases, "txn").await?;
                self.done("txn", Target::Keys(spans), self.inner.txn(request).await, |answer| answer.revision.0)
            })
        })
    }

    fn compact(&self, request: CompactRequest) -> BoxFuture<'_, Result<CompactResponse>> {
        let what = move || Target::Named(format!("revision/{}", request.revision.0));
        if let Err(error) = self.may(&Asked::Maintenance("compact the store"), "compact", what) {
            return refuse(error);
        }
        Box::pin(
            async move { self.done("compact", what(), self.inner.compact(request).await, |answer| answer.revision.0) },
        )
    }

    fn lease_grant(&self, request: LeaseGrantRequest) -> BoxFuture<'_, Result<LeaseGrantResponse>> {
        let what = |id: LeaseId| Target::Named(format!("lease/{id}"));
        if let Err(error) = self.may(&Asked::Leases(Access::Write), "lease-grant", || what(request.id)) {
            return refuse(error);
        }
        if !self.is_logged() {
            return self.inner.lease_grant(request);
        }
        Box::pin(async move {
            let granted = self.inner.lease_grant(request).await;
            let id = granted.as_ref().map_or(request.id, |granted| granted.id);
            self.done("lease-grant", what(id), granted, |answer| answer.revision.0)
        })
    }

    fn lease_revoke(&self, id: LeaseId) -> BoxFuture<'_, Result<LeaseRevokeResponse>> {
        Box::pin(async move {
            self.may_change(id, "lease-revoke").await?;
            let revoked = self.inner.lease_revoke(id).await;
            if !self.is_logged() {
                return revoked;
            }
            self.done("lease-revoke", Target::Named(format!("lease/{id}")), revoked, |answer| answer.revision.0)
        })
    }

    fn lease_keep_alive(&self, id: LeaseId) -> BoxFuture<'_, Result<LeaseKeepAliveResponse>> {
        Box::pin(async move {
            self.may_change(id, "lease-keep-alive").await?;
            self.inner.lease_keep_alive(id).await
        })
    }

    fn lease_time_to_live(&self, request: LeaseTimeToLiveRequest) -> BoxFuture<'_, Result<LeaseTimeToLiveResponse>> {
        let what = move || Target::Named(format!("lease/{}", request.id));
        if let Err(error) = self.may(&Asked::Leases(Access::Read), "read", what) {
            return refuse(error);
        }
        Box::pin(async move {
            let lease = self.inner.lease_time_to_live(request).await?;
            for key in &lease.keys {
                self.may(&Asked::Keys(Access::Read, Span::key(key)), "read", what)?;
            }
            Ok(lease)
        })
    }

    fn leases(&self) -> BoxFuture<'_, Result<LeasesResponse>> {
        match self.may(&Asked::Leases(Access::Read), "read", || Target::Named("leases".to_owned())) {
            Ok(_) => self.inner.leases(),
            Err(error) => refuse(error),
        }
    }

    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<Watch>> {
        let first: &[u8] = if request.key.is_empty() { b"\0" } else { &request.key };
        let asked = Asked::Keys(Access::Read, Span::new(first, &request.range_end));
        let sight = self.may(&asked, "watch", || Target::Keys(vec![(request.key.clone(), request.range_end.clone())]));
        match sight {
            Err(error) => refuse(error),
            Ok(sight) => Box::pin(async move {
                let watch = self.inner.watch(request).await?;
                Ok(filter::watch(watch, self.context.caller().clone(), sight))
            }),
        }
    }

    fn status(&self) -> BoxFuture<'_, Result<Status>> {
        match self.may(&Asked::Store, "read", || Target::Named("status".to_owned())) {
            Ok(_) => self.inner.status(),
            Err(error) => refuse(error),
        }
    }

    fn hash(&self, request: HashRequest) -> BoxFuture<'_, Result<HashResponse>> {
        match self
            .may(&Asked::Maintenance("take a checksum of the store"), "hash", || Target::Named("store".to_owned()))
        {
            Ok(_) => self.inner.hash(request),
            Err(error) => refuse(error),
        }
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot>> {
        match self.may(&Asked::Maintenance("copy the whole store"), "snapshot", || Target::Named("store".to_owned())) {
            Err(error) => refuse(error),
            Ok(_) => Box::pin(async move {
                let reader = self.context.caller().clone();
                let snapshot = self.inner.snapshot().await.map(|snapshot| filter::snapshot(snapshot, reader));
                self.done("snapshot", Target::Named("store".to_owned()), snapshot, |snapshot| snapshot.revision().0)
            }),
        }
    }
}
