//! Shows that a release is whole: its command runs once and first, and its groups go back together.

use super::rollout_tests::{Shop, files, spec};
use regrow_app_planner::{Progress, Request};
use regrow_model::Digest;
use regrow_scheduler::canary;
use regrow_scheduler::world::{Fate, id};
use std::collections::BTreeSet;
use std::time::Duration;

fn push<'a>(shop: &'a mut Shop, version: &str) -> &'a mut Shop {
    shop.push_files(files(&format!("app: shop, release: [migrate-{version}], {}", spec(version, version)), &[]), true)
}

fn finish(shop: &mut Shop, code: i32) {
    shop.world.finish(&id("shop-release-0"), code);
    shop.pass(20);
}

#[test]
fn a_failed_command_changes_nothing_and_the_way_back_runs_none() {
    let mut shop = Shop::new("");
    push(&mut shop, "v1").pass(10);
    finish(&mut shop, 0);
    push(&mut shop, "v2").pass(10);
    assert_eq!(shop.serving(), "v1 v1 migrate-v2 v1 v1");
    finish(&mut shop, 1);
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
    assert!(shop.last().starts_with("refused: group/shop-release"), "{}", shop.last());
    shop.ask(Request::Retry);
    shop.pass(10);
    finish(&mut shop, 0);
    assert_eq!(shop.serving(), "v2 v2 v2 v2");
    shop.ask(Request::Back(None));
    shop.pass(20);
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
}

#[test]
fn a_first_release_starts_its_database_before_its_command() {
    let mut shop = Shop::new("");
    let spec =
        "app: shop, release: [migrate], groups: {db: {command: [db], data: [data], port: 5432}, web: {command: [web]}}";
    for (code, expected) in [(1, ""), (0, "db web")] {
        shop.push_files(files(spec, &[]), true).pass(10);
        assert_eq!(shop.serving(), "db migrate");
        finish(&mut shop, code);
        assert_eq!(shop.serving(), expected);
    }
}

#[test]
fn a_group_that_fails_late_takes_the_others_back() {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").pass(90);
    shop.push("v2", "v2").pass(15);
    assert!(shop.last().starts_with("deployed"), "{}", shop.last());
    for _ in 0..3 {
        shop.world.kill(&id("shop-api-0"));
        shop.pass(15);
    }
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
    assert!(shop.last().starts_with("rolled back: group/shop-api"), "{}", shop.last());
}

#[test]
fn a_worker_that_fails_after_each_slow_start_is_reported_until_it_is_stable() {
    for (code, expected) in [(1, Progress::Failed), (0, Progress::Current)] {
        let mut shop = Shop::new("");
        shop.push_files(files("groups: {worker: {command: [work]}}", &[]), true).pass(25);
        for _ in 0..5 {
            shop.world.finish(&id("shop-worker-0"), code);
            shop.pass(1);
            assert_eq!(shop.serving(), "work", "it restarts without a backoff");
            shop.pass(24);
        }
        assert_eq!(shop.deploy().progress(), expected);
        assert_eq!(shop.deploy().groups_down(shop.world.now).is_empty(), code == 0);
        shop.pass(40);
        assert_eq!(shop.deploy().progress(), Progress::Current);
    }
}

#[test]
fn no_command_starts_twice_when_transactions_are_lost_and_agents_restart() {
    let command = id("shop-release-0");
    for seed in 0..regrow_testing::size(10, 1_000) {
        let mut draws = (0..).map(|count| Digest::of_json(&(seed, count)).number());
        let mut draw = |below: u64| draws.next().expect("endless") % below;
        let mut shop = Shop::new("healthy_for: 0s");
        let mut ended = BTreeSet::new();
        let mut succeeded = Vec::new();
        ["v1", "v2", "v3"].iter().for_each(|version| _ = push(&mut shop, version));
        for _ in 0..5_000 {
            match draw(20) {
                0 => shop.world.restart(),
                1..5 if shop.world.serves(&command) => {
                    let version = shop.world.view.assignments[&command].workload.command()[0].replace("migrate-", "");
                    assert!(ended.insert(version.clone()), "seed {seed}: {version} ran twice");
                    let fails = version != "v1" && draw(2) == 0;
                    shop.world.finish(&command, fails.into());
                    succeeded.extend((!fails).then_some(version));
                }
                _ => shop.work(),
            }
            shop.world.round(|_| [Fate::Left, Fate::Lost, Fate::Done, Fate::Done][draw(4) as usize]);
            shop.world.live();
            shop.world.now = shop.world.now.after(Duration::from_millis(100));
            let is_allowed = |program: &str| program.starts_with("migrate") || succeeded.iter().any(|it| it == program);
            assert!(shop.serving().split_whitespace().all(is_allowed), "seed {seed}: {}", shop.serving());
            if ended.len() == 3 {
                break;
            }
        }
        shop.pass(20);
        let last = succeeded.last().expect("the first succeeds").as_str();
        assert_eq!((ended.len(), shop.serving()), (3, [last; 4].join(" ")), "seed {seed}");
    }
}

#[test]
fn the_way_back_passes_over_a_release_that_was_left() {
    let mut shop = Shop::new("");
    shop.push("v1", "v1").push("v2", "v2").pass(20);
    shop.ask(Request::Back(None));
    shop.push("v3", "v3").pass(10);
    for (request, expected) in [(Request::Resume, "v3 v3 v3 v3"), (Request::Back(None), "v1 v1 v1 v1")] {
        shop.ask(request);
        shop.pass(10);
        assert_eq!(shop.serving(), expected);
    }
}

#[test]
fn the_other_groups_wait_for_a_canary_and_the_way_back_has_none() {
    let push = |shop: &mut Shop, version| {
        let spec = spec(version, version).replacen("update: {", "update: {canary: {for: 2m}, ", 1);
        shop.push_files(files(&spec, &[]), true).pass(20);
    };
    let mut shop = Shop::new("timeout: 1m");
    push(&mut shop, "v1");
    push(&mut shop, "v2");
    assert_eq!(shop.serving(), "v1 v1 v1 v1 v2");
    let before = shop.world.serving();
    shop.ask(Request::Canaries(canary::Request::Abort));
    shop.pass(20);
    assert_eq!(shop.world.serving(), before[..4]);
    assert!(
        shop.last().starts_with("rolled back: group/shop-web: the canary failed: it was aborted"),
        "{}",
        shop.last()
    );

    shop.ask(Request::Retry);
    shop.pass(110);
    assert_eq!(shop.serving(), "v1 v1 v1 v1 v2");
    shop.pass(30);
    assert_eq!(shop.serving(), "v2 v2 v2 v2");
    let reason = &shop.deploy().state.commits.last().expect("a commit").reason;
    assert!(reason.contains("\ngroup/shop-web: the canary passed: too few requests"), "{reason}");

    shop.ask(Request::Back(None));
    shop.pass(20);
    assert_eq!(shop.serving(), "v1 v1 v1 v1");
}
