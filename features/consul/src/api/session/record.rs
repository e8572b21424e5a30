//! A session in the store, and its end.

use crate::api::error::Result;
use crate::api::kv::layout::{HELD, Release, SESSION};
use crate::api::kv::transaction::{self, Operation, Verb};
use regrow_model::registry::{Health, Id};
use regrow_scheduler::registry::Catalog;
use regrow_store::{DeleteRangeRequest, KeyValue, LeaseGrantRequest, LeaseId, RangeRequest, Store};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A session. It holds locks as long as its TTL is renewed and none of its checks is critical.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) node: Id,
    /// Ids of checks on its node.
    pub(super) checks: Vec<String>,
    /// As the client wrote it; empty if it has none.
    pub(super) ttl: String,
    #[serde(flatten)]
    pub(super) release: Release,
    #[serde(skip)]
    pub(super) index: i64,
}

impl Session {
    pub(super) fn read(stored: &KeyValue) -> Option<Session> {
        Some(Session { index: stored.mod_revision.0, ..serde_json::from_slice(&stored.value).ok()? })
    }

    /// One of its checks that is critical or gone.
    pub(super) fn failed_check(&self, catalog: &Catalog) -> Option<&String> {
        self.checks.iter().find(|id| {
            let of_node = catalog.nodes.get(&self.node).map(|node| &node.checks);
            let mut all = of_node.into_iter().chain(catalog.endpoints_on(&self.node).map(|it| &it.record.checks));
            all.find_map(|checks| checks.get(id.as_str())).is_none_or(|check| check.status == Health::Critical)
        })
    }

    pub(super) fn describe(&self) -> Value {
        json!({
            "ID": self.id, "Name": self.name, "Node": self.node, "LockDelay": self.release.delay_ms * 1_000_000,
            "Behavior": if self.release.deletes { "delete" } else { "release" }, "TTL": self.ttl,
            "Checks": self.checks, "NodeChecks": self.checks, "ServiceChecks": null,
            "CreateIndex": self.index, "ModifyIndex": self.index,
        })
    }
}

/// The session and the key in the record of a lock.
pub(super) fn holder_and_key(held: &KeyValue) -> Option<(&str, &str)> {
    str::from_utf8(&held.key).ok()?.strip_prefix(HELD)?.split_once('/')
}

/// The records of a session's locks.
pub(super) async fn held(store: &dyn Store, id: &str) -> Result<Vec<KeyValue>> {
    Ok(store.range(RangeRequest::prefix(format!("{HELD}{id}/"))).await?.kvs)
}

/// Removes a session, and then takes its keys from it. If that is cut short, the leader does the rest.
pub(super) async fn end(store: &dyn Store, id: &str) -> Result<()> {
    let request = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::key(format!("{SESSION}{id}")) };
    let lease = store.delete_range(request).await?.prev_kvs.first().map(|session| session.lease);
    if let Some(lease) = lease.filter(|lease| *lease != LeaseId::NONE) {
        // It expires anyway.
        let _ = store.lease_revoke(lease).await;
    }
    for held in held(store, id).await? {
        let Some((session, key)) = holder_and_key(&held) else { continue };
        let Release { deletes, delay_ms } = serde_json::from_slice(&held.value).unwrap_or_default();
        let verb = Verb::Expire { session: session.to_owned(), deletes, delay: grant(store, delay_ms).await? };
        transaction::run(store, &[Operation { key: key.to_owned(), verb }]).await?;
    }
    Ok(())
}

/// A lease that lasts at least so many milliseconds. None for a delay of 1 ms, by which clients mean "none".
pub(super) async fn grant(store: &dyn Store, ms: u64) -> Result<Option<LeaseId>> {
    if ms <= 1 {
        return Ok(None);
    }
    Ok(Some(store.lease_grant(LeaseGrantRequest { id: LeaseId::NONE, ttl: ms.div_ceil(1000).cast_signed() }).await?.id))
}
