//! Search, shipping and bulk loads of logs. Each script in this folder says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use support::script::run;
use support::{Cluster, guide};

/// `make soak` has a real OpenSearch in place of the stand-in.
fn servers() -> &'static [&'static str] {
    if std::env::var_os("REGROW_FULL").is_some() { &["opensearch"] } else { &[] }
}

#[test]
fn search_of_two_nodes() {
    run("log_archive/search.sh", 2, &[], &[]);
}

#[test]
fn permissions() {
    run("log_archive/permissions.sh", 1, &[], &[]);
}

#[test]
fn kills_full_disks_and_limits() {
    run("log_archive/disk.sh", 1, &[], &[]);
}

#[test]
fn shipping() {
    run("log_archive/ship.sh", 1, servers(), &[]);
}

#[test]
fn bulk_loads() {
    run("log_archive/load.sh", 1, servers(), &[]);
}

#[test]
fn the_page_is_true() {
    let spec = include_str!("../../docs/guide/logs.md").split("```").find_map(|part| part.strip_prefix("yaml\n"));
    let mut cluster = Cluster::with_spec(spec.expect("an example"));
    cluster.start(&["up"]);
    support::until("the lines are archived", || cluster.run(&["logs", "shop", "timed"]).stdout.pop());
    guide::run("logs.md", |shell| _ = shell.env("REGROW_DATA", cluster.path("data")));
}
