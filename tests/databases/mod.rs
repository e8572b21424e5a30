//! The databases of apps, with the real PostgreSQL, Patroni, pgBackRest and Valkey. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script::run;
use regrow_testing::Need::{self, All, Installed, Package, Program};
use regrow_testing::{installed, needs};
use std::ffi::OsStr;

const MACHINES: Need = All(&[
    SCRIPT,
    SSHD,
    PRIVATE,
    Program("etcd"),
    Program("haproxy"),
    Program("strip"),
    Package("postgresql"),
    Installed("database-channel"),
    Installed("build-wheels"),
]);

fn run_with_mirror(script: &str, host_count: u8, programs: &[&str], further: &[(&str, &OsStr)]) {
    let channel = installed("database-channel");
    let wheels = installed("build-wheels");
    let mut variables = vec![("CHANNEL", channel.as_os_str()), ("WHEELS", wheels.as_os_str())];
    variables.extend(further);
    run(&format!("databases/{script}"), host_count, programs, &variables);
}

mod long {
    use super::*;

    #[test]
    fn the_three_commands_of_the_readme_survive_the_loss_of_a_machine() {
        needs!(MACHINES, "pebble");
        run_with_mirror("readme.sh", 5, &[], &[]);
    }

    #[test]
    fn restores_imports_and_upgrades_keep_the_old_data() {
        needs!(MACHINES);
        run_with_mirror("data.sh", 4, &[], &[]);
    }

    #[test]
    fn databases_grow_rotate_and_return() {
        needs!(MACHINES, "redis-server");
        run_with_mirror("lifecycle.sh", 4, &[], &[]);
    }

    #[test]
    fn a_restore_of_a_cluster_brings_back_its_databases() {
        needs!(MACHINES, Installed("seaweedfs"));
        run_with_mirror("lost_cluster.sh", 7, &["seaweedfs"], &[]);
    }

    #[test]
    fn random_failures_lose_no_commit() {
        needs!(MACHINES, "losetup", "mkfs.ext4", Installed("patroni"));
        let python = installed("patroni").join("bin/python");
        let failures = regrow_testing::size("4", "100");
        run_with_mirror("failures.sh", 4, &[], &[("PYTHON", python.as_os_str()), ("FAILURES", failures.as_ref())]);
    }
}
