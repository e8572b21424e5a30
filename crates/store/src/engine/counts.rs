//! Remembers how many keys follow a page, so that the next page need not count them again.
//!
//! In etcd's protocol each page has the number of all keys that are left. Counting them for each page would cost the
//! square of the range. The keys at a durable revision never change, so a count stays true.

use std::collections::VecDeque;

use crate::{KeyRange, RangeRequest, RangeResponse, Revision, SortOrder, SortTarget};

/// Counts that are kept: one for each client that reads pages at the same time.
const COUNTS_MAX: usize = 64;

/// The counts for the next pages, the oldest first.
#[derive(Default)]
pub(crate) struct Counts(VecDeque<Count>);

struct Count {
    range: KeyRange,
    rev: i64,
    keys: i64,
}

impl Counts {
    /// Whether a request asks for the first keys of its range, and for the count of all.
    pub(crate) fn is_page(request: &RangeRequest) -> bool {
        let bounds = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        let is_in_order = request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
        request.limit > 0 && !request.skip_count && is_in_order && bounds == [Revision(0); 4]
    }

    /// The number of keys in a range, if it is the rest of an earlier page.
    pub(crate) fn take(&mut self, range: &KeyRange, rev: i64) -> Option<i64> {
        let place = self.0.iter().position(|count| count.rev == rev && count.range == *range)?;
        self.0.remove(place).map(|count| count.keys)
    }

    /// Remembers the number of keys in `range` after a page of it.
    pub(crate) fn note_rest(&mut self, range: &KeyRange, rev: i64, page: &RangeResponse) {
        let Some(last) = page.kvs.last().filter(|_| page.more) else { return };
        if self.0.len() == COUNTS_MAX {
            self.0.pop_front();
        }
        let range = KeyRange::new([&last.key[..], b"\0"].concat(), range.end().unwrap_or(b"\0").to_vec());
        self.0.push_back(Count { range, rev, keys: page.count - page.kvs.len() as i64 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Engine, Options, PutRequest, Store};

    /// The remembered count is made wrong here, to show which requests use it.
    #[tokio::test]
    async fn only_the_next_page_at_the_same_revision_is_not_counted() {
        let folder = tempfile::tempdir().unwrap();
        let store = Engine::open(folder.path(), Options::default()).unwrap();
        for number in 0..9 {
            store.put(PutRequest::new(format!("k{number}"), "")).await.unwrap();
        }
        let from = |key: &'static str| RangeRequest { key: key.into(), limit: 2, ..RangeRequest::prefix("k") };
        let count = async |request| store.range(request).await.unwrap().count;
        let revision = store.range(from("k")).await.unwrap().revision;
        assert_eq!(count(from("k1\0")).await, 7);

        regrow_sys::lock(&store.0.shared.counts).0[0].keys += 100;
        store.put(PutRequest::new("k9", "")).await.unwrap();
        assert_eq!(count(from("k3\0")).await, 6);
        assert_eq!(count(RangeRequest { revision, range_end: "k8".into(), ..from("k3\0") }).await, 4);
        assert_eq!(count(RangeRequest { revision, ..from("k3\0") }).await, 105);

        // These pages end with k6 and k8, and leave out keys before.
        count(RangeRequest { min_mod_revision: Revision(revision.0 - 3), ..from("k") }).await;
        assert_eq!(count(from("k6\0")).await, 3);
        assert_eq!(count(from("k8\0")).await, 1);
        count(RangeRequest { sort_order: SortOrder::Descend, ..from("k") }).await;
        assert_eq!(count(from("k8\0")).await, 1);
    }
}
