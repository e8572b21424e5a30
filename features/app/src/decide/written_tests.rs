//! Releases after the nodes have found files that the app has written.

use super::rollout_tests::Shop;
use regrow_app_planner::Request;

fn shop_with_uploads() -> Shop {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").pass(60);
    shop.push("v2", "v1").pass(60);
    shop.written.insert("uploads".to_owned());
    shop
}

#[test]
fn a_release_drops_written_files_only_after_a_retry() {
    let mut shop = shop_with_uploads();
    for version in ["v3", "v4"] {
        shop.push(version, "v1").pass(60);
        assert!(shop.last().contains("it would drop files that the app has written"), "{}", shop.last());
        assert_eq!(shop.serving(), "v1 v1 v2 v2");
    }
    shop.ask(Request::Retry);
    shop.pass(60);
    assert_eq!(shop.serving(), "v1 v1 v4 v4");
    assert!(shop.deploy().state.disposable.contains("uploads"));

    shop.written = ["notes.db".to_owned()].into();
    shop.push("v5", "v1").pass(60);
    assert_eq!(shop.serving(), "v1 v1 v4 v4", "the retry was for other files");
}

#[test]
fn a_rollback_drops_written_files_only_with_its_flag() {
    let mut shop = shop_with_uploads();
    shop.ask(Request::Back(None));
    shop.pass(60);
    assert_eq!(shop.serving(), "v1 v1 v2 v2");
    shop.ask(Request::BackOrphaningData(None));
    shop.pass(60);
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
    assert!(shop.deploy().state.disposable.is_empty());
}
