//! Search, shipping and bulk loads of logs. Each script in this folder says at its top what it shows.

mod output;

use crate::support;
use crate::support::needs::SCRIPT;
use crate::support::script::run;
use crate::support::{Cluster, guide};
use regrow_testing::{Need, full, needs};

/// `make soak` has a real OpenSearch in place of the stand-in.
fn opensearch() -> Need {
    if full() { Need::Installed("opensearch") } else { Need::All(&[]) }
}

#[test]
fn search_of_two_nodes() {
    needs!(SCRIPT);
    run("logs/search.sh", 2, &[], &[]);
}

#[test]
fn permissions() {
    needs!(SCRIPT);
    run("logs/permissions.sh", 1, &[], &[]);
}

#[test]
fn mixed_lines() {
    needs!(SCRIPT, opensearch(), "openssl");
    run("logs/mixed.sh", 1, &["opensearch"], &[]);
}

#[test]
fn bulk_loads() {
    needs!(SCRIPT, opensearch(), "openssl");
    run("logs/load.sh", 1, &["opensearch"], &[]);
}

#[test]
fn the_page_is_true() {
    let spec = include_str!("../../docs/guide/logs.md").split("```").find_map(|part| part.strip_prefix("yaml\n"));
    let mut cluster = Cluster::with_spec(spec.expect("an example"));
    cluster.start(&["up"]);
    support::until("the lines are archived", || cluster.run(&["logs", "shop", "timed"]).stdout.pop());
    guide::run("guide/logs.md", |shell| _ = shell.env("REGROW_DATA", cluster.path("data")));
}

#[test]
fn fields_are_grouped_and_drawn() {
    needs!(SCRIPT);
    run("logs/groups.sh", 2, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn kills_full_disks_and_limits() {
        needs!(SCRIPT);
        run("logs/disk.sh", 1, &[], &[]);
    }

    #[test]
    fn shipping() {
        needs!(SCRIPT, Package("rsyslog-openssl"), opensearch(), "faketime", "openssl", "prometheus", "rsyslogd");
        run("logs/ship.sh", 1, &["opensearch"], &[]);
    }
}
