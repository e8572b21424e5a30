//! Inventories with real databases, Ansible and sshd. Each test is a script in this folder, which says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use support::script::run;

#[test]
fn sources() {
    run("inventory/sources.sh", 1, &[], &[]);
}

#[test]
fn ansible_and_ssh() {
    run("inventory/live.sh", 2, &[], &[]);
}
