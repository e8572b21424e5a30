//! Builds, packages, images and replicas. Each test is a script in this folder, which says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT, SSHD};
use crate::support::script;
use regrow_testing::needs;

fn run(script: &str, installed: &[&str]) {
    script::run(&format!("delivery/{script}"), 1, installed, &[]);
}

#[test]
fn builds_are_cached_and_see_only_their_inputs() {
    needs!(SCRIPT, "bwrap", "git");
    run("builds.sh", &[]);
}

#[test]
fn downloads_follow_redirects_and_proxies() {
    needs!(SCRIPT, "bwrap", "openssl");
    run("downloads.sh", &[]);
}

#[test]
fn an_agent_shares_its_cache() {
    needs!(SCRIPT, "bwrap");
    run("cache.sh", &[]);
}

#[test]
#[ignore = "make soak: it needs Bazel and a JVM"]
fn bazel_uses_the_cache() {
    needs!(SCRIPT, "bazel");
    run("bazel.sh", &[]);
}

#[test]
fn packages_install_upgrade_and_are_reproducible() {
    needs!(SCRIPT, "bwrap", "dpkg-deb", "node", "npm", "rpm", "systemd-analyze");
    run("packages.sh", &[]);
}

#[test]
#[ignore = "make soak: it needs Ruby and Go"]
fn packages_of_ruby_go_and_rust() {
    needs!(SCRIPT, "bundle", "bwrap", "dpkg-deb", "go", "ruby");
    run("languages.sh", &[]);
}

#[test]
fn images_and_tools() {
    needs!(SCRIPT, DOCKER, "bwrap", "skopeo", "unzip");
    run("images.sh", &[]);
}

#[test]
fn machine_images_from_a_packer_template() {
    needs!(SCRIPT, SSHD, Installed("moto"), "ansible-playbook", "sudo");
    run("packer.sh", &["moto"]);
}

#[test]
fn a_replica_runs_beside_the_cluster() {
    needs!(SCRIPT, "bwrap", "haproxy");
    run("replica.sh", &[]);
}

#[test]
#[ignore = "make soak: it takes a minute"]
fn images_by_digest_in_tools_and_replicas() {
    needs!(SCRIPT, DOCKER, "docker-registry");
    run("digests.sh", &[]);
}

#[test]
fn the_example_goes_from_a_push_to_a_new_version() {
    needs!(SCRIPT, DOCKER, "bwrap", "dpkg-deb", "git", "node", "npm");
    run("example.sh", &[]);
}
