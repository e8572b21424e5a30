//! Builds on the nodes. Each script says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::script::run;
use regrow_testing::{installed, needs};

#[test]
fn a_failed_build_changes_nothing() {
    needs!(SCRIPT, "iptables");
    run("builds/failures.sh", 1, &[], &[]);
}

#[test]
fn a_commit_is_built_for_each_architecture() {
    needs!(SCRIPT, "git", "iptables", "linux32");
    run("builds/architectures.sh", 2, &[], &[]);
}

#[test]
fn a_node_builds_the_images_of_a_compose_file() {
    needs!(SCRIPT, DOCKER, "busybox", "haproxy", "iptables");
    run("builds/images.sh", 1, &[], &[]);
}

#[test]
fn a_folder_of_html_is_served() {
    needs!(SCRIPT, Installed("channel"), "git", "haproxy", "iptables");
    with_mirrors("builds/frameworks.sh", "channel", "static_site");
}

#[test]
fn a_site_runs_without_a_channel() {
    needs!(SCRIPT, "haproxy", "iptables", "nginx");
    run("builds/offline.sh", 1, &[], &[]);
}

#[test]
fn a_deploy_warns_of_what_an_app_lacks() {
    needs!(SCRIPT, "haproxy", "iconv", "iptables", "perl", "sqlite3");
    run("builds/warnings.sh", 1, &[], &[]);
}

#[test]
#[ignore = "an emulated VM needs the whole machine: `make soak` runs it"]
fn a_build_has_its_own_control_group() {
    needs!(SCRIPT, Installed("channel"));
    let [vm, channel] = ["vm", "channel"].map(installed);
    run("builds/systemd.sh", 1, &[], &[("VM", vm.as_os_str()), ("CHANNEL", channel.as_os_str())]);
}

mod long {
    use super::*;

    #[test]
    fn django_in_its_own_image_shows_no_debug_pages() {
        needs!(SCRIPT, DOCKER, Installed("build-wheels"), "busybox", "haproxy", "iptables", "redis-server");
        run("builds/django_image.sh", 1, &[], &[("WHEELS", installed("build-wheels").as_os_str())]);
    }

    #[test]
    fn a_runtime_is_fetched_shared_kept_and_removed() {
        needs!(SCRIPT, Installed("large-channel"), Installed("build-wheels"), "haproxy", "iptables");
        with_mirrors("builds/python.sh", "large-channel", "");
    }

    #[test]
    fn django_and_fastapi_run_on_two_versions_of_python() {
        needs!(SCRIPT, Installed("large-channel"), Installed("build-wheels"), "haproxy", "iptables", "sqlite3");
        with_mirrors("builds/frameworks.sh", "large-channel", "python_apps");
    }

    #[test]
    fn express_vite_and_next_run() {
        needs!(SCRIPT, Installed("large-channel"), Installed("build-npm"), "haproxy", "iptables");
        with_mirrors("builds/frameworks.sh", "large-channel", "node_apps");
    }

    #[test]
    fn apps_without_a_spec_keep_every_upload_and_row() {
        needs!(SCRIPT, Installed("large-channel"), Installed("build-wheels"), Installed("build-npm"));
        needs!(Installed("restic"), "haproxy", "iptables");
        on_hosts(4, "builds/kept_data.sh", "large-channel", "", &["restic"]);
    }

    #[test]
    fn php_sinatra_and_go_run() {
        needs!(SCRIPT, Installed("large-channel"), "haproxy", "iptables", "ruby");
        with_mirrors("builds/frameworks.sh", "large-channel", "other_apps");
    }

    #[test]
    fn the_cluster_has_one_login_for_a_registry() {
        needs!(SCRIPT, DOCKER, "busybox", "docker-registry", "haproxy", "iptables");
        run("builds/registry.sh", 1, &[], &[]);
    }

    #[test]
    fn a_local_build_installs_and_compiles_once() {
        needs!(SCRIPT, Installed("channel"), Installed("build-wheels"), "haproxy", "iptables");
        with_mirrors("builds/local.sh", "channel", "");
    }

    #[test]
    fn a_package_has_its_runtime() {
        needs!(SCRIPT, Installed("large-channel"), Installed("build-wheels"), "bwrap", "dpkg-deb");
        with_mirrors("builds/package.sh", "large-channel", "");
    }
}

fn with_mirrors(script: &str, channel: &str, languages: &str) {
    on_hosts(3, script, channel, languages, &[]);
}

fn on_hosts(host_count: u8, script: &str, channel: &str, languages: &str, programs: &[&str]) {
    let [channel, wheels, npm] = [channel, "build-wheels", "build-npm"].map(installed);
    let folders = [("CHANNEL", channel.as_os_str()), ("WHEELS", wheels.as_os_str()), ("NPM_CACHE", npm.as_os_str())];
    run(script, host_count, programs, &[&folders[..], &[("LANGUAGES", languages.as_ref())]].concat());
}
