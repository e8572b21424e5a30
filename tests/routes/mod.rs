//! Domains and HTTPS, with real HAProxy and `pebble`. Each script says at its top what it shows.
//!
//! The hosts have no way out, so no test can reach a real authority.

use crate::support::needs::{PYTHON, SCRIPT};
use crate::support::python::CURRENT;
use crate::support::script::run;
use regrow_testing::Need::{self, All, Program};
use regrow_testing::{installed, needs, size};

const PROXY: Need = All(&[SCRIPT, Program("haproxy"), Program("openssl")]);
const ACME: Need = All(&[PROXY, Program("pebble"), Program("pebble-challtestsrv")]);

#[test]
fn requests_find_their_route() {
    needs!(PROXY, PYTHON, "promtool");
    run("routes/routing.sh", 2, &[], &[("GRPC_PYTHON", installed(CURRENT).join("bin/python").as_os_str())]);
}

#[test]
fn a_fault_is_named_and_the_rest_serves() {
    needs!(PROXY, "busybox");
    run("routes/faults.sh", 1, &[], &[]);
}

#[test]
fn the_example_and_https_need_no_root() {
    needs!(PROXY, "setpriv");
    run("routes/example.sh", 1, &[], &[]);
}

#[test]
fn a_cluster_orders_each_certificate_once() {
    needs!(ACME, "etcd", "wrk");
    run("routes/cluster.sh", 5, &[], &[]);
}

#[test]
fn troubles_with_the_authority() {
    needs!(ACME, "busybox");
    run("routes/authority.sh", 3, &[], &[]);
}

#[test]
fn changes_lose_no_request() {
    needs!(ACME, "wrk");
    run("routes/changes.sh", 3, &[], &[("SLOW_SECONDS", size(2, 20).to_string().as_ref())]);
}

#[test]
fn a_failure_closes_open_connections() {
    needs!(PROXY, "iptables");
    run("routes/failover.sh", 3, &[], &[]);
}
