//! confd's trees, and waves. Each test is a script in this folder, which says at its top what it shows.

use crate::support::needs::SCRIPT;
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn backends() {
    needs!(SCRIPT, "etcd", "etcdctl", "redis-cli", "redis-server");
    run("confd/backends.sh", 1, &[], &[]);
}

#[test]
fn check_reload_and_rollback() {
    needs!(SCRIPT, "gpg");
    run("confd/pipeline.sh", 1, &[], &[]);
}

#[test]
fn lookups_and_import() {
    needs!(SCRIPT, "dnsmasq");
    run("confd/lookups.sh", 1, &[], &[]);
}

#[test]
fn six_nodes_and_a_bad_template() {
    needs!(SCRIPT);
    run("confd/wave.sh", 6, &[], &[]);
}

#[test]
fn forty_configurations() {
    needs!(SCRIPT);
    run("confd/corpus.sh", 1, &[], &[]);
}
