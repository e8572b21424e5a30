//! Workers. Each test is a script, which says at its top what it shows.

use crate::support::needs::SCRIPT;
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn an_app_on_workers_survives_failures() {
    needs!(SCRIPT, "etcd", "etcdctl", "haproxy", "wrk");
    run("workers/failures.sh", 5, &[], &[]);
}

#[test]
fn a_stolen_certificate_is_good_for_its_own_work() {
    needs!(SCRIPT, "etcdctl");
    run("workers/stolen.sh", 3, &[], &[]);
}

#[test]
fn data_stays_on_its_worker_after_a_restore() {
    needs!(SCRIPT);
    run("data/restore.sh", 2, &[], &[("WORKER", "yes".as_ref())]);
}

#[test]
fn a_firewall_does_not_make_a_serving_worker_look_dead() {
    needs!(SCRIPT, "etcdctl");
    run("workers/firewall.sh", 2, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn a_worker_gets_only_what_it_uses() {
        needs!(SCRIPT, "dig");
        run("workers/needs.sh", 3, &[], &[]);
    }

    #[test]
    fn a_long_lease_guards_at_most_one() {
        needs!(SCRIPT, "etcdctl");
        run("workers/long_lease.sh", 2, &[], &[]);
    }

    #[test]
    fn an_empty_worker_finds_docker_and_its_images_again() {
        needs!(SCRIPT, crate::support::needs::DOCKER, "busybox", "docker-registry");
        run("workers/docker.sh", 2, &[], &[]);
    }
}
