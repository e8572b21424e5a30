//! No release and no size spreads the uploads of an app over its nodes.

use super::rollout_tests::{Shop, files};
use regrow_control::reconcile::Command;
use regrow_scheduler::world::name;

const WEB: &str = "command: [a], domain: shop.test";

#[test]
fn a_release_that_would_split_a_path_is_refused() {
    let pinned = "placement: {nodes: [n1]}";
    for (nodes, groups, is_refused) in [
        (2, format!("web: {{{WEB}, size: 2, data: [uploads]}}"), true),
        (2, "db: {command: [a], size: 2, data: [a.sqlite3]}".to_owned(), true),
        (2, format!("web: {{{WEB}, data: [uploads], {pinned}}}, jobs: {{command: [a], data: [uploads]}}"), true),
        (1, format!("web: {{{WEB}, size: 2, data: [uploads]}}"), false),
        (2, format!("web: {{{WEB}, size: 2, data: [uploads], {pinned}}}"), false),
        (2, format!("web: {{{WEB}, size: 2, data: ['index/${{SLOT}}']}}"), false),
        (2, "db: {command: [a], size: 2, data: [tables]}".to_owned(), false),
    ] {
        let mut shop = Shop::new("");
        shop.world.nodes(nodes);
        let build = shop.build(&files(&format!("groups: {{{groups}}}"), &[])).expect(&groups);
        let release = build.release(shop.deploy()).expect(&groups);
        let why = shop.deploy().check(&release).err().map(|why| why.to_string()).unwrap_or_default();
        assert_eq!(why.contains("would not share"), is_refused, "{groups}: {why}");
    }
}

#[test]
fn so_is_a_size() {
    let mut shop = Shop::new("");
    shop.world.nodes(2);
    shop.push_spec("groups: {web: {command: [a], data: [a.sqlite3]}}");
    shop.pass(120);
    let cause = shop.world.cause();
    let scale = |size| Command::Scale(name("shop-web"), size).work_out(&shop.world.view, &cause, shop.world.now);
    assert!(scale(2).is_err_and(|why| why.to_string().contains("would not share")), "{}", shop.last());
    assert!(scale(0).is_ok());
}
