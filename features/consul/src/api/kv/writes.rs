//! The writes of a transaction. The store takes each key once, so a later write replaces an earlier one.

use bytes::Bytes;
use regrow_store::{DeleteRangeRequest, Op, PutRequest, RangeRequest};
use serde::Serialize;
use std::collections::BTreeMap;

/// See the module.
#[derive(Default)]
pub(super) struct Writes {
    keys: BTreeMap<Bytes, Op>,
    deleted: Vec<RangeRequest>,
}

impl Writes {
    pub(super) fn put(&mut self, put: PutRequest) {
        self.keys.insert(put.key.clone(), Op::Put(put));
    }

    pub(super) fn put_json(&mut self, key: String, value: &impl Serialize) {
        self.put(PutRequest::new(key, serde_json::to_vec(value).expect("records always serialise")));
    }

    pub(super) fn delete(&mut self, key: String) {
        self.keys.insert(key.clone().into(), Op::DeleteRange(DeleteRangeRequest::key(key)));
    }

    pub(super) fn delete_range(&mut self, range: RangeRequest) {
        self.keys.retain(|key, _| !range.range().contains(key));
        self.deleted.push(range);
    }

    /// A deleted range is cut around the keys that were written after it.
    pub(super) fn into_operations(self) -> Vec<Op> {
        let mut gaps = Vec::new();
        for RangeRequest { key: mut from, range_end, .. } in self.deleted {
            for (key, _) in self.keys.range(from.clone()..range_end.clone()) {
                gaps.push((from, key.clone()));
                from = [key, &b"\0"[..]].concat().into();
            }
            gaps.push((from, range_end));
        }
        let gaps = gaps.into_iter().filter(|(from, to)| from < to);
        let deletes =
            gaps.map(|(key, range_end)| Op::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false }));
        deletes.chain(self.keys.into_values()).collect()
    }
}
