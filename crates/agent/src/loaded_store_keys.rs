//! The keys that the reconciler has, to find the deleted ones when the store is read again.

use regrow_model::Revision;
use regrow_model::key::ROOT;
use regrow_plan::StoreChange;
use std::collections::{BTreeSet, HashSet};

pub(crate) struct LoadedStoreKeys {
    /// They are many and share long prefixes, which makes comparing slower than hashing.
    records: HashSet<String>,
    user_keys: BTreeSet<String>,
}

impl LoadedStoreKeys {
    pub(crate) fn new(keys: BTreeSet<String>) -> LoadedStoreKeys {
        let (records, user_keys): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| key.starts_with(ROOT));
        LoadedStoreKeys { records: HashSet::from_iter(records), user_keys: BTreeSet::from_iter(user_keys) }
    }

    pub(crate) fn note(&mut self, changes: &[StoreChange]) {
        for StoreChange { key, value, .. } in changes {
            match (key.starts_with(ROOT), value) {
                (true, Some(_)) => self.records.insert(key.clone()),
                (true, None) => self.records.remove(key),
                (false, Some(_)) => self.user_keys.insert(key.clone()),
                (false, None) => self.user_keys.remove(key),
            };
        }
    }

    /// A deletion for each known key that was not `read`.
    pub(crate) fn missing(&self, read: &[StoreChange], revision: Revision) -> Vec<StoreChange> {
        deletions(self.records.iter().chain(&self.user_keys), read, revision)
    }

    /// The same for the users' keys under a prefix.
    pub(crate) fn missing_under(&self, prefix: &str, read: &[StoreChange], revision: Revision) -> Vec<StoreChange> {
        deletions(self.user_keys.range(prefix.to_owned()..).take_while(|key| key.starts_with(prefix)), read, revision)
    }
}

fn deletions<'a>(
    known: impl Iterator<Item = &'a String>,
    read: &[StoreChange],
    revision: Revision,
) -> Vec<StoreChange> {
    let present: HashSet<&String> = read.iter().map(|change| &change.key).collect();
    known
        .filter(|key| !present.contains(key))
        .map(|key| StoreChange { key: key.clone(), value: None, revision })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_of_a_prefix_deletes_neither_records_nor_keys_beside_it() {
        let mut known = LoadedStoreKeys::new(["/a", "/r/1", "/regrow/leader", "/s"].map(str::to_owned).into());
        let gone = known.missing_under("/r", &[], Revision(7));
        known.note(&gone);
        let keys = |changes: Vec<StoreChange>| changes.into_iter().map(|it| it.key).collect::<Vec<_>>();
        assert_eq!(keys(gone), ["/r/1"]);
        assert_eq!(keys(known.missing(&[], Revision(8))), ["/regrow/leader", "/a", "/s"]);
    }
}
