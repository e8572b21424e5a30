//! Builds, packages, images and replicas. Each test is a script in this folder, which says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT, SSHD};
use crate::support::script;
use regrow_testing::{Need, full, needs};

fn run(script: &str, installed: &[&str]) {
    script::run(
        &format!("delivery/{script}"),
        1,
        installed,
        &[("INSTALLED", regrow_testing::installed("").as_os_str())],
    );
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
#[ignore = "make soak: it installs six package managers"]
fn every_form_of_requirements() {
    needs!(SCRIPT, Installed("app-wheels"), Installed("manager-wheels"), Installed("manager-cache"), "npm");
    run("managers.sh", &[]);
}

#[test]
fn machine_images_are_shared_and_purged() {
    needs!(SCRIPT, Installed("moto"), "packer");
    run("purge.sh", &["moto"]);
}

#[test]
fn mariadb_gets_the_keys_of_its_tables_from_a_secret() {
    needs!(SCRIPT, "mariadbd", "openssl");
    run("mariadb.sh", &[]);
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
    needs!(SCRIPT, DOCKER, "bwrap", "dpkg-deb", "git", "gpg", "haproxy", "node", "npm");
    run("example.sh", &[]);
}

mod long {
    use super::*;

    #[test]
    fn apt_installs_and_upgrades_from_a_repository() {
        let clean_debian =
            if full() { Need::All(&[Need::Installed("debian"), Need::Package("lintian")]) } else { Need::All(&[]) };
        needs!(SCRIPT, Installed("app-wheels"), Package("nodejs"), clean_debian, "bwrap", "gpg", "haproxy", "npm");
        run("repository.sh", &[]);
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
    fn a_pinned_archive_runs_on_zookeeper() {
        needs!(SCRIPT, Package("zookeeper"), "bazel", "haproxy");
        crate::support::script::run("delivery/solr.sh", 3, &[], &[]);
    }
}
