//! The databases of apps, with the real PostgreSQL, Patroni, pgBackRest and Valkey. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script::run;
use crate::support::{Cluster, guide};
use regrow_testing::Need::{self, All, Installed, Package, Program};
use regrow_testing::{installed, needs};
use std::ffi::OsStr;

const BARE_MACHINES: Need = All(&[SCRIPT, SSHD, PRIVATE, Program("etcd"), Program("haproxy"), Program("strip")]);
const MACHINES: Need =
    All(&[BARE_MACHINES, Package("postgresql"), Installed("database-channel"), Installed("build-wheels")]);

fn run_with_mirror(script: &str, host_count: u8, programs: &[&str], further: &[(&str, &OsStr)]) {
    let channel = installed("database-channel");
    let wheels = installed("build-wheels");
    let mut variables = vec![("CHANNEL", channel.as_os_str()), ("WHEELS", wheels.as_os_str())];
    variables.extend(further);
    run(&format!("databases/{script}"), host_count, programs, &variables);
}

/// The script runs the page's commands. `client`: its variable `CLIENT`.
fn follow_page(page: &str, script: &str, host_count: u8, client: &OsStr) {
    let (examples, folder) = (guide::examples(page), Cluster::empty());
    for (number, example) in examples.iter().enumerate() {
        folder.write(&format!("{number:02}.sh"), &example.command);
    }
    run_with_mirror(script, host_count, &[], &[("COMMANDS", folder.path("").as_os_str()), ("CLIENT", client)]);
    for (number, example) in examples.iter().enumerate() {
        example.check(page, &folder.read(&format!("{number:02}.sh.out")));
    }
}

#[test]
fn getting_started_is_true() {
    needs!(MACHINES);
    follow_page("getting-started.md", "getting_started.sh", 2, "".as_ref());
}

#[test]
fn make_run_deploys_the_example() {
    needs!(MACHINES);
    run_with_mirror("example.sh", 2, &[], &[]);
}

#[test]
fn a_valkey_on_one_node_keeps_its_keys() {
    needs!(MACHINES, "redis-cli");
    run_with_mirror("one_node.sh", 2, &[], &[]);
}

#[test]
fn the_three_commands_of_the_readme_survive_a_failover_and_a_restore() {
    needs!(MACHINES, "pebble");
    run_with_mirror("readme.sh", 4, &[], &[]);
}

mod long {
    use super::*;
    use crate::released::{FOURTH, build};
    use std::path::PathBuf;

    /// It has psycopg2.
    fn python() -> PathBuf {
        installed("patroni").join("bin/python")
    }

    #[test]
    fn each_machine_is_replaced_in_turn() {
        needs!(MACHINES, "pebble");
        run_with_mirror("replacements.sh", 7, &[], &[]);
    }

    #[test]
    fn the_tutorial_under_load_on_small_machines() {
        needs!(MACHINES, "pebble", "wrk");
        follow_tutorial("".as_ref());
    }

    #[test]
    fn the_client_passes_the_tutorial() {
        needs!(MACHINES, "pebble", "wrk", "dpkg-deb", "rpmbuild", "shasum");
        follow_tutorial(&std::env::var_os("REGROW_CLIENT").expect("scripts/build-client.sh has run"));
    }

    /// `client`: the program of the laptop; empty for the full one.
    fn follow_tutorial(client: &OsStr) {
        follow_page("guide/tutorial.md", "tutorial.sh", 4, client);
    }

    #[test]
    fn five_instances_with_workers_and_a_preview() {
        needs!(MACHINES, "git");
        run_with_mirror("workers.sh", 6, &[], &[]);
    }

    #[test]
    fn members_that_hang_or_are_damaged_lose_nothing() {
        needs!(MACHINES);
        run_with_mirror("members.sh", 4, &[], &[]);
    }

    #[test]
    fn programs_are_fetched_and_installed_once() {
        needs!(MACHINES);
        run_with_mirror("programs.sh", 4, &[], &[]);
    }

    #[test]
    fn a_broken_archive_is_reported_and_repaired() {
        needs!(MACHINES, "losetup", "mkfs.ext4");
        run_with_mirror("archive.sh", 2, &[], &[]);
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
        let failures = regrow_testing::size("4", "100");
        run_with_mirror("failures.sh", 4, &[], &[("PYTHON", python().as_ref()), ("FAILURES", failures.as_ref())]);
    }

    #[test]
    fn overlapping_failures_lose_no_commit() {
        needs!(MACHINES, "losetup", "mkfs.ext4", Installed("patroni"));
        let failures = regrow_testing::size("3", "100");
        run_with_mirror("overlaps.sh", 4, &[], &[("PYTHON", python().as_ref()), ("FAILURES", failures.as_ref())]);
    }

    #[test]
    fn trouble_is_reported_and_restores_land_where_they_say() {
        needs!(MACHINES, Installed("patroni"));
        run_with_mirror("trouble.sh", 2, &[], &[("PYTHON", python().as_ref())]);
    }

    #[test]
    fn an_import_changes_no_answer() {
        needs!(MACHINES, Installed("postgres-18"), Installed("redis-8"), "openssl", "redis-server");
        run_with_mirror("imports.sh", 2, &["postgres-18"], &[("REDIS_8", installed("redis-8").as_ref())]);
    }

    #[test]
    fn backups_of_a_busy_valkey_restore() {
        needs!(MACHINES, Installed("valkey-9"));
        run_with_mirror(
            "valkey_backups.sh",
            2,
            &["valkey-9"],
            &[("BACKUPS", regrow_testing::size("5", "50").as_ref())],
        );
    }

    #[test]
    fn the_databases_of_the_last_release_are_upgraded_under_writes() {
        needs!(MACHINES, Installed("patroni"), Installed("released-channel"), "busybox", "git", "wrk");
        let (old, channel, python) = (build(FOURTH), installed("released-channel"), python());
        let variables = [("OLD", old.as_ref()), ("OLD_CHANNEL", channel.as_ref()), ("PYTHON", python.as_ref())];
        run_with_mirror("released.sh", 4, &[], &variables);
    }
}
