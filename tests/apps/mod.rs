//! `regrow deploy` from a folder. Each script says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::script::run;
use regrow_testing::{installed, needs};

#[test]
fn a_procfile_needs_no_spec() {
    needs!(SCRIPT, "haproxy", "node", "npm");
    run("apps/procfile.sh", 1, &[], &[]);
}

#[test]
fn a_dockerfile_needs_no_spec() {
    needs!(SCRIPT, DOCKER, "busybox", "haproxy");
    run("apps/dockerfile.sh", 1, &[], &[]);
}

#[test]
fn faults_leave_one_whole_release() {
    needs!(SCRIPT, "busybox");
    run("apps/faults.sh", 4, &[], &[]);
}

#[test]
fn django_under_load() {
    needs!(SCRIPT, Installed("shop-wheels"), "haproxy", "openssl", "pebble", "pg_lsclusters", "wrk");
    run("apps/django.sh", 4, &[], &[("WHEELS", installed("shop-wheels").as_os_str())]);
}
