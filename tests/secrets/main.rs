//! Secrets with real agents. Each test is a script in this folder, which says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use support::script::run;

#[test]
fn no_value_appears_anywhere() {
    run("secrets/hidden.sh", 2, &[], &[]);
}

#[test]
fn many_master_keys_with_kills() {
    run("secrets/rotation.sh", 1, &[], &[]);
}

#[test]
fn imports_and_rights() {
    run("secrets/import.sh", 1, &[], &[]);
}
