//! Groups of machines and address pools with real agents and moto, an emulator of AWS. Each test is a script in this folder,
//! which says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use support::script::run;

#[test]
fn spot_machines_join_and_are_replaced_without_a_failed_request() {
    run("ec2/nodes.sh", 5, &["moto"], &[]);
}

#[test]
fn kills_and_refusals_leak_no_machine() {
    run("ec2/faults.sh", 1, &["moto"], &[]);
}

#[test]
fn each_address_has_one_holder() {
    run("ec2/addresses.sh", 2, &["moto"], &[]);
}

#[test]
fn templates_hooks_and_scaling() {
    run("ec2/settings.sh", 1, &["moto"], &[]);
}
