//! Builds, packages, images and replicas. Each test is a script in this folder, which says at its top what it shows.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

fn run(script: &str, programs: &[&str]) {
    support::script::run(&format!("delivery/{script}"), 1, programs, &[]);
}

/// For tests that take too long for `make test`.
fn is_full() -> bool {
    let is_full = std::env::var_os("REGROW_FULL").is_some();
    if !is_full {
        eprintln!("skipped: it runs with REGROW_FULL=1");
    }
    is_full
}

#[test]
fn builds_are_cached_and_see_only_their_inputs() {
    run("builds.sh", &[]);
}

#[test]
fn an_agent_shares_its_cache() {
    run("cache.sh", &[]);
}

#[test]
fn bazel_uses_the_cache() {
    if is_full() {
        run("bazel.sh", &[]);
    }
}

#[test]
fn packages_install_upgrade_and_are_reproducible() {
    run("packages.sh", &[]);
}

#[test]
fn packages_of_ruby_go_and_rust() {
    if is_full() {
        run("languages.sh", &[]);
    }
}

#[test]
fn images_and_tools() {
    run("images.sh", &[]);
}

#[test]
fn machine_images_from_a_packer_template() {
    run("packer.sh", &["moto"]);
}

#[test]
fn a_replica_runs_beside_the_cluster() {
    run("replica.sh", &[]);
}

#[test]
fn images_by_digest_in_tools_and_replicas() {
    if is_full() {
        run("digests.sh", &[]);
    }
}

#[test]
fn the_example_goes_from_a_push_to_a_new_version() {
    run("example.sh", &[]);
}
