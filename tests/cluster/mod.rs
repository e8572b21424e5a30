//! A cluster that is left alone. Each script in this folder says at its top what it shows.

mod five_hosts;
mod guides;

use crate::network::PRIVATE;
use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn closed_ports_are_named_before_anything_changes() {
    needs!(SCRIPT, SSHD, PRIVATE, "busybox", "etcd", "haproxy", "strip");
    run("cluster/ports.sh", 5, &[], &[]);
}

#[test]
fn a_lost_address_is_reported() {
    needs!(SCRIPT);
    run("cluster/address.sh", 2, &[], &[]);
}

#[test]
#[ignore = "make soak: it waits for three renewals"]
fn certificates_renew_themselves() {
    needs!(SCRIPT, "busybox", "etcd", "openssl");
    run("cluster/renewal.sh", 4, &[], &[]);
}

#[test]
fn a_revoked_node_is_expelled() {
    needs!(SCRIPT);
    run("cluster/expulsion.sh", 3, &[], &[]);
}

#[test]
fn a_sick_node() {
    needs!(SCRIPT);
    run("cluster/sick.sh", 2, &[], &[]);
}

#[test]
#[ignore = "make soak: it outwaits three leases"]
fn one_member_of_the_store_hangs_or_is_revoked() {
    needs!(SCRIPT, "etcd");
    run("cluster/member.sh", 3, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn machines_are_added_over_ssh() {
        needs!(SCRIPT, SSHD, "busybox", "etcd", "haproxy", "iptables", "openssl", "strip", "sudo");
        run("cluster/add.sh", 5, &[], &[]);
    }

    #[test]
    fn machines_are_upgraded_over_ssh() {
        needs!(SCRIPT, SSHD, "busybox", "cc", "etcd", "haproxy", "strip", "sudo");
        run("cluster/upgrade.sh", 3, &[], &[]);
    }

    #[test]
    fn machines_behind_nat_become_nodes() {
        needs!(SCRIPT, SSHD, PRIVATE, "busybox", "etcd", "haproxy", "strip", "sudo", "tcsh");
        run("cluster/nat.sh", 4, &[], &[]);
    }

    #[test]
    fn members_restart_in_turn_after_an_update() {
        needs!(SCRIPT, "etcd");
        run("cluster/etcd_update.sh", 3, &[], &[]);
    }

    #[test]
    fn machines_join_by_token() {
        needs!(SCRIPT, "etcd", "iptables");
        run("cluster/join.sh", 4, &[], &[]);
    }

    #[test]
    fn a_certificate_that_is_not_renewed_is_reported() {
        needs!(SCRIPT, "openssl");
        run("cluster/unrenewed.sh", 3, &[], &[]);
    }

    #[test]
    fn a_node_without_the_store() {
        needs!(SCRIPT);
        run("cluster/cut_off.sh", 2, &[], &[]);
    }

    #[test]
    fn a_firewalled_node_gets_no_member() {
        needs!(SCRIPT, "etcd", "iptables");
        run("cluster/firewall.sh", 4, &[], &[]);
    }

    #[test]
    fn the_store_is_repaired() {
        needs!(SCRIPT, "etcd", "etcdctl");
        run("cluster/store.sh", 5, &[], &[]);
    }

    #[test]
    fn only_a_silent_node_loses_its_lease_early() {
        needs!(SCRIPT, "etcd");
        run("cluster/failover.sh", 5, &[], &[]);
    }
}
