//! Where Consul's keys, sessions and locks are in the store.
//!
//! ```text
//! /KEY                                 the value of KEY, as etcd's clients and templates see it
//! /regrow/consul/meta/KEY              its flags and its lock, if it has any
//! /regrow/consul/delay/KEY             under a lease, while nobody may lock it
//! /regrow/consul/session/ID            a session; under a lease if it has a TTL
//! /regrow/consul/held/ID/KEY           what happens to KEY when the session has ended
//! ```

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use regrow_model::key::ROOT;
use regrow_store::{KeyValue, RangeRequest, prefix_end};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const META: &str = "/regrow/consul/meta/";
pub(crate) const DELAY: &str = "/regrow/consul/delay/";
pub(crate) const SESSION: &str = "/regrow/consul/session/";
pub(crate) const HELD: &str = "/regrow/consul/held/";

/// The metadata that Consul has for a key and etcd does not.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Meta {
    pub(super) flags: u64,
    /// How often it was locked.
    pub(super) lock_index: u64,
    /// The session that holds it.
    pub(super) session: Option<String>,
}

/// The release policy for the keys of a session that has ended. A session's record has the same fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// They are deleted, and not only unlocked.
    pub(crate) deletes: bool,
    /// The lock delay: no session can lock them for this long, so that the old holder notices first.
    pub(crate) delay_ms: u64,
}

/// A key's value with all that belongs to it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Pair {
    pub(super) value: Bytes,
    pub(super) meta: Meta,
    /// The revisions of its creation and its last change; `None`: that of the transaction under way.
    pub(super) created: Option<u64>,
    pub(super) modified: Option<u64>,
}

impl Pair {
    pub(super) fn of(value: &KeyValue, meta: Option<&KeyValue>) -> Pair {
        // A client of etcd may have deleted the key and made it again.
        let meta = meta.filter(|meta| meta.mod_revision >= value.create_revision);
        Pair {
            value: value.value.clone(),
            meta: meta.and_then(|meta| serde_json::from_slice(&meta.value).ok()).unwrap_or_default(),
            created: Some(value.create_revision.0.unsigned_abs()),
            modified: Some(value.mod_revision.0.unsigned_abs()),
        }
    }

    /// `revision`: that of the transaction.
    pub(super) fn describe(&self, key: &str, revision: u64) -> Value {
        let mut pair = json!({
            "LockIndex": self.meta.lock_index, "Key": key, "Flags": self.meta.flags,
            "Value": (!self.value.is_empty()).then(|| BASE64_STANDARD.encode(&self.value)),
            "CreateIndex": self.created.unwrap_or(revision), "ModifyIndex": self.modified.unwrap_or(revision),
        });
        if let Some(session) = &self.meta.session {
            pair["Session"] = session.as_str().into();
        }
        pair
    }
}

/// The ranges of the values below a prefix, in order, without Regrow's own keys.
pub(super) fn tree(prefix: &str) -> Vec<RangeRequest> {
    let all = RangeRequest::prefix(format!("/{prefix}"));
    if !ROOT.as_bytes().starts_with(&all.key) {
        return vec![all];
    }
    vec![
        RangeRequest { range_end: ROOT.into(), ..all.clone() },
        RangeRequest { key: prefix_end(ROOT.as_bytes()), ..all },
    ]
}
