//! `/v1/session`. The store's leases keep all times, so no node's clock matters for a lock.

mod reaper;
mod record;

pub use reaper::reap;

use super::call::Call;
use super::error::{Error, Result};
use super::kv::layout::{Release, SESSION};
use super::kv::transaction::{Condition, Operation, Verb};
use super::{kv, wire};
use crate::registrations::fields::{Fields, duration};
use axum::body::Bytes;
use record::Session;
use regrow_api::access::Target;
use regrow_control::access::{Access, Asked};
use regrow_scheduler::registry::AGENT_CHECK;
use regrow_store::{LeaseId, PutRequest, RangeRequest};
use serde_json::{Value, json};
use std::time::Duration;

/// Consul's default and limit of `LockDelay`, and its limit of `TTL`.
const DELAY: Duration = Duration::from_secs(15);
const DELAY_MAX: Duration = Duration::from_secs(60);
const TTL_MAX: Duration = Duration::from_secs(24 * 3600);

/// A session lasts twice its TTL in Consul, and clients count on that.
const TTL_FACTOR: u32 = 2;

/// Most sessions, and the bytes of each: the leader reads all of them after each change.
const SESSIONS_MAX: i64 = 10_000;
const SESSION_BYTES_MAX: usize = 1024;

pub(super) async fn create(call: Call, body: Bytes) -> Result {
    let (session, store) = (read(&call, Fields::parse(&body)?)?, &*call.consul.store);
    let ttl = if session.ttl.is_empty() { Some(Duration::ZERO) } else { duration(&session.ttl) };
    let ttl = ttl.filter(|ttl| ttl.is_zero() || (Duration::from_secs(1)..=TTL_MAX).contains(ttl));
    let ttl = ttl.ok_or_else(|| Error::failed("Invalid Session TTL: it must be from 1s to 24h"))?;
    call.consul.registry.catch_up().await?;
    let catalog = call.catalog();
    if !catalog.nodes.contains_key(&session.node) {
        return Err(Error::failed(format!("there is no node {}", session.node)));
    }
    if let Some(check) = session.failed_check(&catalog) {
        return Err(Error::failed(format!("check {check:?} is critical, or does not exist")));
    }
    let value = serde_json::to_vec(&session).expect("records always serialise");
    let count = store.range(RangeRequest { count_only: true, ..RangeRequest::prefix(SESSION) }).await?.count;
    if count >= SESSIONS_MAX || value.len() > SESSION_BYTES_MAX {
        return Err(Error::failed(format!("there may be {SESSIONS_MAX} sessions of {SESSION_BYTES_MAX} bytes")));
    }
    let lease = record::grant(store, millis(ttl * TTL_FACTOR)).await?.unwrap_or(LeaseId::NONE);
    store.put(PutRequest { lease, ..PutRequest::new(format!("{SESSION}{}", session.id), value) }).await?;
    Ok(call.json(json!({"ID": session.id})))
}

fn read(call: &Call, mut fields: Fields) -> Result<Session> {
    let mut list = |key| fields.typed::<Vec<String>>(key, "a list of strings");
    let mut checks = match [list("Checks")?, list("NodeChecks")?] {
        [None, None] => vec![AGENT_CHECK.to_owned()],
        given => given.into_iter().flatten().flatten().collect(),
    };
    for mut check in fields.objects(&["ServiceChecks"])? {
        checks.extend(check.text("ID")?);
    }
    let deletes = match fields.text("Behavior")?.as_deref() {
        None | Some("release") => false,
        Some("delete") => true,
        Some(_) => return Err(Error::bad("`Behavior` must be release or delete")),
    };
    let delay = match fields.span("LockDelay")?.map_or(DELAY, |delay| delay.0) {
        // A number below 1,000 is in seconds.
        small if small.as_nanos() < 1000 => Duration::from_secs(small.subsec_nanos().into()),
        delay => delay,
    };
    Ok(Session {
        id: wire::random_id(),
        name: fields.text("Name")?.unwrap_or_default(),
        node: fields.id("Node")?.unwrap_or_else(|| call.node.clone()),
        checks,
        ttl: fields.text("TTL")?.unwrap_or_default(),
        release: Release { deletes, delay_ms: millis(delay.min(DELAY_MAX)) },
        index: 0,
    })
}

fn millis(length: Duration) -> u64 {
    u64::try_from(length.as_millis()).unwrap_or(u64::MAX)
}

pub(super) async fn destroy(call: Call) -> Result {
    authorize(&call).await?;
    record::end(&*call.consul.store, &call.subject).await?;
    Ok(call.json(true))
}

pub(super) async fn renew(call: Call) -> Result {
    authorize(&call).await?;
    let gone = || Error::not_found(format!("Session id '{}' not found", call.subject));
    let store = &call.consul.store;
    let stored =
        store.range(RangeRequest::key(format!("{SESSION}{}", call.subject))).await?.kvs.pop().ok_or_else(gone)?;
    if stored.lease != LeaseId::NONE {
        match store.lease_keep_alive(stored.lease).await {
            Ok(renewed) if renewed.ttl > 0 => {}
            Ok(_) | Err(regrow_store::Error::LeaseNotFound(_)) => return Err(gone()),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(call.json([Session::read(&stored).ok_or_else(gone)?.describe()]))
}

/// Only a caller who may change the keys that a session holds may end or prolong it.
async fn authorize(call: &Call) -> Result<()> {
    if call.subject.contains('/') {
        return Err(Error::bad("this is not the id of a session"));
    }
    if call.context.caller().is_unrestricted() {
        return Ok(());
    }
    call.context.may(&Asked::Leases(Access::Write), "PUT", || Target::Named(format!("session/{}", call.subject)))?;
    for (_, key) in record::held(&*call.consul.store, &call.subject).await?.iter().filter_map(record::holder_and_key) {
        kv::authorize(call, &Operation { key: key.to_owned(), verb: Verb::Delete(Condition::Always) })?;
    }
    Ok(())
}

pub(super) async fn info(call: Call) -> Result {
    query(&call, RangeRequest::key(format!("{SESSION}{}", call.subject)), "").await
}

/// All sessions, or those of the node in the path.
pub(super) async fn list(call: Call) -> Result {
    query(&call, RangeRequest::prefix(SESSION), &call.subject).await
}

async fn query(call: &Call, range: RangeRequest, node: &str) -> Result {
    let unchanged_since = call.block_on_keys(std::slice::from_ref(&range)).await?;
    let found = call.consul.store.range(range).await?;
    let sessions = found.kvs.iter().filter_map(Session::read).filter(|it| node.is_empty() || it.node.as_str() == node);
    let sessions: Value = sessions.map(|session| session.describe()).collect();
    Ok(call.indexed(unchanged_since.unwrap_or(found.revision.0.unsigned_abs()), call.json(sessions)))
}
