//! A page of keys costs what it holds, and all pages together hold the range.

use regrow_store::{Engine, Options, Pages, PutRequest, RangeRequest, Revision, SortOrder, Store};
use tempfile::TempDir;

/// More than the first page has.
const KEYS: i64 = 100;

async fn filled() -> (TempDir, Engine) {
    let folder = tempfile::tempdir().unwrap();
    let store = Engine::open(folder.path(), Options::default()).unwrap();
    for number in 0..KEYS {
        store.put(PutRequest { key: format!("k{number:02}").into(), ..PutRequest::default() }).await.unwrap();
    }
    (folder, store)
}

/// The count shows how many keys the engine has visited.
#[tokio::test]
async fn a_range_without_a_count_stops_at_its_limit() {
    let (_folder, store) = filled().await;
    for (limit, sort_order, visited) in [
        (3, SortOrder::None, 4),
        (3, SortOrder::Ascend, 4),
        (3, SortOrder::Descend, KEYS),
        (KEYS, SortOrder::None, KEYS),
        (0, SortOrder::None, KEYS),
    ] {
        let request = RangeRequest { limit, sort_order, ..RangeRequest::prefix("k") };
        let counted = store.range(request.clone()).await.unwrap();
        let page = store.range(RangeRequest { skip_count: true, ..request }).await.unwrap();
        assert_eq!((page.count, counted.count), (visited, KEYS), "{limit} {sort_order:?}");
        assert_eq!((page.kvs, page.more), (counted.kvs, counted.more), "{limit} {sort_order:?}");
    }
}

#[tokio::test]
async fn pages_have_each_key_once() {
    let (_folder, store) = filled().await;
    let mut pages = Pages::of(&store, "k", Revision(0));
    for expected in store.range(RangeRequest::prefix("k")).await.unwrap().kvs {
        assert_eq!(pages.next().await.unwrap(), Some(expected));
    }
    assert_eq!(pages.next().await.unwrap(), None);
}
