//! Carries out the calls of a worker.

use super::Workers;
use super::session::Session;
use crate::record_store;
use crate::uplink::wire::{Call, CallError, KeyChange, Reply, ToWorker};
use regrow_api::access::{Outcome, Target};
use regrow_control::reconcile::CommitError;
use regrow_control::workers::{self, Departure, Rejection};
use regrow_model::key::{Change, ROOT, Record};
use regrow_model::{Key, Name, Revision, View};
use regrow_node::clock::now;
use regrow_plan::Transaction;
use regrow_store::{LeaseId, RangeRequest};
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How far this agent's view may be behind the store.
const LAG_MAX: Duration = Duration::from_secs(10);
/// Writes in one transaction of a worker. They are checked in the loop.
const CHANGES_MAX: usize = 2_048;

impl Session {
    pub(super) async fn reply(self: Arc<Self>, id: u64, call: Call) -> ToWorker {
        let agent = &self.workers.agent;
        let reached = || *agent.published.revision.borrow();
        let result = match call {
            Call::Commit { expect, changes } => self.commit(expect, changes).await.map(Reply::Done),
            Call::Read { key, is_prefix } => self.read(key, is_prefix).await,
            Call::CatchUp => agent.catch_up().await.map(|()| Reply::Done(reached())).map_err(CallError::unavailable),
            // The loop has the request already.
            Call::Follow(_) => {
                agent.until_published().await.map(|()| Reply::Done(reached())).map_err(CallError::unavailable)
            }
            Call::Token(secret) => {
                Ok(Reply::Token(self.workers.guard.valid_token(&secret).map(|(id, it)| (id, it.into()))))
            }
            Call::Time => Ok(Reply::Time(now())),
            Call::Depart(departure) => self.depart(departure).await.map(Reply::Done),
        };
        ToWorker::Reply(id, result, reached())
    }

    async fn commit(
        &self,
        expect: Vec<(String, Revision)>,
        changes: Vec<(String, Option<Box<RawValue>>)>,
    ) -> Result<Revision, CallError> {
        if expect.len().max(changes.len()) > CHANGES_MAX {
            return Err(CallError::Denied(format!("a worker changes at most {CHANGES_MAX} records at a time")));
        }
        let key = |text: &str| Key::parse(text).ok_or_else(|| self.deny("write", text));
        let change = |(text, value): (String, Option<Box<RawValue>>)| match value {
            None => key(&text).map(Change::Delete),
            Some(json) => match Record::from_newer_json(&key(&text)?, json.get().as_bytes()) {
                Ok((record, _)) => Ok(Change::Put(record)),
                Err(_) => Err(self.deny("write", &text)),
            },
        };
        let expect = expect.iter().map(|(text, revision)| Ok((key(text)?, *revision))).collect::<Result<_, _>>()?;
        let changes = changes.into_iter().map(change).collect::<Result<_, _>>()?;
        let _place = self.workers.store_calls.acquire().await;
        match self.decide(|view, worker| workers::permit(view, worker, expect, changes, now())).await? {
            Ok(transaction) => self.workers.commit(transaction, self.lease).await,
            Err(Rejection::Conflict) => Err(CallError::Conflict),
            Err(Rejection::Denied(key)) => Err(self.deny("write", &key.to_string())),
        }
    }

    async fn read(&self, key: String, is_prefix: bool) -> Result<Reply, CallError> {
        let asked = key.clone();
        if !self.decide(move |view, worker| workers::may_read(view, worker, &asked, is_prefix)).await? {
            return Err(self.deny("read", &key));
        }
        let _place = self.workers.store_calls.acquire().await;
        let request = if is_prefix { RangeRequest::prefix(key) } else { RangeRequest::key(key) };
        let found = self.workers.agent.store.range(request).await.map_err(CallError::unavailable)?;
        let keys =
            found.kvs.into_iter().filter_map(record_store::change).filter(|it| !is_prefix || !it.key.starts_with(ROOT));
        Ok(Reply::Keys(keys.map(KeyChange::of_bytes).collect(), Revision(found.revision.0)))
    }

    async fn depart(&self, departure: Departure) -> Result<Revision, CallError> {
        let session = self.revision;
        let transaction =
            self.decide(move |view, worker| workers::depart(view, worker, session, departure, now())).await?;
        let revision = self.workers.commit(transaction.ok_or(CallError::Conflict)?, self.lease).await?;
        let store = &self.workers.agent.store;
        let result = match departure {
            Departure::Restart => store.lease_keep_alive(self.lease).await.map(drop),
            Departure::Final => store.lease_revoke(self.lease).await.map(drop),
        };
        result.map(|()| revision).map_err(CallError::unavailable)
    }

    async fn decide<T: Send + 'static>(
        &self,
        rule: impl FnOnce(&View, &Name) -> T + Send + 'static,
    ) -> Result<T, CallError> {
        let worker = self.worker.clone();
        self.workers.agent.inspect(move |it| rule(it.view(), &worker)).await.map_err(CallError::unavailable)
    }

    fn deny(&self, verb: &'static str, key: &str) -> CallError {
        let why =
            format!("worker/{} may not {verb} {key:.256}: a worker has rights only for its own work", self.worker);
        self.context.record(verb, Target::Named(format!("{key:.256}")), Outcome::Refused(why.clone()));
        CallError::Denied(why)
    }
}

impl Workers {
    /// Commits for the worker with this lease, and waits until the feeds have the result.
    pub(super) async fn commit(&self, transaction: Transaction, lease: LeaseId) -> Result<Revision, CallError> {
        match self.agent.records.commit_for_worker(transaction, lease).await {
            Ok(revision) => self.reach(revision).await.map(|()| revision),
            Err(CommitError::Conflict) => {
                self.agent.catch_up().await.map_err(CallError::unavailable)?;
                Err(CallError::Conflict)
            }
            Err(CommitError::Unavailable(why)) => Err(CallError::Unavailable(why)),
        }
    }

    pub(super) async fn reach(&self, revision: Revision) -> Result<(), CallError> {
        let mut published = self.agent.published.revision.clone();
        match timeout(LAG_MAX, published.wait_for(|reached| *reached >= revision)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(CallError::unavailable("the control node is behind the store")),
        }
    }
}
