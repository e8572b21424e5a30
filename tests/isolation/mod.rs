//! The sandbox, the shares and the permissions of apps. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::script::run;
use regrow_testing::{installed, needs};
use std::os::unix::fs::FileExt;

#[test]
fn every_process_of_an_app_is_in_its_sandbox() {
    needs!(SCRIPT, "busybox");
    run("isolation/processes.sh", 2, &[], &[]);
}

#[test]
fn nothing_runs_where_a_sandbox_cannot_be_had() {
    needs!(SCRIPT);
    run("isolation/unavailable.sh", 1, &[], &[]);
}

#[test]
fn the_ports_of_processes_are_closed() {
    needs!(PRIVATE, "git");
    run("isolation/ports.sh", 3, &[], &[]);
}

#[test]
fn ports_are_closed_without_the_private_network() {
    needs!(PRIVATE, DOCKER);
    run("isolation/plain_ports.sh", 4, &[], &[]);
}

#[test]
fn nothing_runs_as_root_unless_its_spec_says_so() {
    needs!(SCRIPT, "busybox");
    run("isolation/users.sh", 1, &[], &[]);
}

/// Only then does the kernel load its code at a random address. Source: elf(5).
#[test]
fn the_binary_is_position_independent() {
    const ET_DYN: u16 = 3;
    let mut file_type = [0; 2];
    let binary = std::fs::File::open(crate::support::program()).expect("the binary");
    binary.read_exact_at(&mut file_type, 16).expect("an ELF header");
    assert_eq!(u16::from_ne_bytes(file_type), ET_DYN);
}

#[test]
fn every_key_of_the_spec_is_classified_for_deployers() {
    needs!(SCRIPT, "haproxy");
    run("isolation/spec_keys.sh", 1, &[], &[]);
}

#[test]
fn a_branch_cannot_take_its_preview_out_of_the_sandbox() {
    needs!(SCRIPT, "git");
    run("isolation/previews.sh", 2, &[], &[]);
}

#[test]
#[ignore = "an emulated VM needs the whole machine: `make soak` runs it"]
fn a_greedy_app_costs_its_neighbour_no_request() {
    needs!(SCRIPT);
    run("isolation/shares.sh", 1, &[], &[("VM", installed("vm").as_os_str())]);
}

#[test]
#[ignore = "an emulated VM needs the whole machine: `make soak` runs it"]
fn a_sandbox_cuts_no_tunnel_of_the_kernel() {
    needs!(SCRIPT);
    run("isolation/tunnels.sh", 1, &[], &[("VM", installed("vm").as_os_str())]);
}

mod long {
    use super::*;

    #[test]
    fn a_sandbox_keeps_data_and_changes_no_release() {
        needs!(SCRIPT, "busybox");
        run("isolation/files.sh", 1, &[], &[]);
    }

    #[test]
    fn a_container_gains_no_privileges() {
        needs!(SCRIPT, DOCKER, "busybox");
        run("isolation/containers.sh", 1, &[], &[]);
    }

    #[test]
    fn the_ports_of_containers_are_closed() {
        needs!(PRIVATE, DOCKER);
        run("isolation/container_ports.sh", 3, &[], &[]);
    }

    #[test]
    fn a_packaged_server_runs_and_a_closed_port_is_explained() {
        needs!(SCRIPT, "busybox", "iptables", "pg_ctlcluster");
        run("isolation/packaged.sh", 1, &[], &[]);
    }

    #[test]
    fn a_token_reaches_only_its_app() {
        needs!(SCRIPT, "haproxy", "perl", "slapd");
        run("isolation/tokens.sh", 2, &[], &[]);
    }
}
