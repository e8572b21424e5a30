//! confd's trees, and waves. Each test is a script in this folder, which says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use support::script::run;

#[test]
fn backends() {
    run("confd/backends.sh", 1, &[], &[]);
}

#[test]
fn check_reload_and_rollback() {
    run("confd/pipeline.sh", 1, &[], &[]);
}

#[test]
fn lookups_and_import() {
    run("confd/lookups.sh", 1, &[], &[]);
}

#[test]
fn six_nodes_and_a_bad_template() {
    run("confd/wave.sh", 6, &[], &[]);
}

#[test]
fn forty_configurations() {
    run("confd/corpus.sh", 1, &[], &[]);
}
