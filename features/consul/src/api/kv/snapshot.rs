//! The keys that a transaction needs, read at one revision.

use super::layout::{META, Pair};
use crate::api::blocking;
use crate::api::error::Result;
use regrow_model::key::ROOT;
use regrow_store::{Compare, CompareOp, CompareTarget, KeyValue, RangeRequest, Revision, Store};
use std::collections::BTreeMap;

/// See the module. Keys that are not UTF-8 are left out.
#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) revision: Revision,
    pub(super) stored: BTreeMap<String, KeyValue>,
}

impl Snapshot {
    pub(super) async fn read(store: &dyn Store, ranges: Vec<RangeRequest>) -> Result<Snapshot> {
        let (revision, found) = blocking::read(store, ranges).await?;
        let stored = found.into_iter().flatten().filter_map(|kv| Some((str::from_utf8(&kv.key).ok()?.to_owned(), kv)));
        Ok(Snapshot { revision, stored: stored.collect() })
    }

    /// All values, by their keys in Consul's API.
    pub(super) fn pairs(&self) -> BTreeMap<String, Pair> {
        let values = self.stored.iter().filter(|(key, _)| !key.starts_with(ROOT)).map(|(key, kv)| (&key[1..], kv));
        values.map(|(key, kv)| (key.to_owned(), Pair::of(kv, self.stored.get(&format!("{META}{key}"))))).collect()
    }

    /// The comparisons that hold while what was read of a range is unchanged.
    pub(super) fn unchanged(&self, request: &RangeRequest) -> Vec<Compare> {
        let range = request.range();
        let found = self.stored.values().filter(|kv| range.contains(&kv.key));
        let same =
            |kv: &KeyValue| Compare::new(kv.key.clone(), CompareOp::Equal, CompareTarget::ModRevision(kv.mod_revision));
        let mut compare: Vec<Compare> = found.map(same).collect();
        if compare.is_empty() || !range.is_point() {
            let none_newer =
                Compare::new(request.key.clone(), CompareOp::Less, CompareTarget::ModRevision(self.revision.next()));
            compare.push(Compare { range_end: request.range_end.clone(), ..none_newer });
        }
        compare
    }
}
