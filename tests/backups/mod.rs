//! Backups and restores of data, with the real restic. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::routes::BIND;
use crate::support::needs::{DOCKER, SCRIPT, SSHD};
use crate::support::script::run;
use regrow_testing::Need::{self, All, Installed, Program};
use regrow_testing::{installed, needs};

const SHOP: Need = All(&[SCRIPT, Installed("restic"), Program("haproxy"), Program("iptables"), Program("sqlite3")]);

#[test]
fn data_returns_to_a_backup() {
    needs!(SHOP);
    run("backups/everyday.sh", 1, &["restic"], &[]);
}

mod long {
    use super::*;

    #[test]
    fn one_command_brings_back_the_app_of_a_lost_node() {
        needs!(SHOP, Installed("database-channel"));
        run("backups/lost_node.sh", 3, &[], &[("CHANNEL", installed("database-channel").as_os_str())]);
    }

    #[test]
    fn one_command_brings_back_a_lost_cluster() {
        needs!(
            SHOP,
            SSHD,
            PRIVATE,
            DOCKER,
            Package("postgresql"),
            Installed("database-channel"),
            Installed("seaweedfs")
        );
        let channel = installed("database-channel");
        run("backups/lost_cluster.sh", 7, &["seaweedfs"], &[("CHANNEL", channel.as_os_str())]);
    }

    #[test]
    fn a_restore_of_a_cluster_survives_kills_damage_and_mistakes() {
        needs!(SHOP, SSHD, PRIVATE, "busybox", "etcd", "strip");
        run("backups/cluster_failures.sh", 6, &["restic"], &[]);
    }

    #[test]
    fn only_the_restored_cluster_writes_to_the_target() {
        needs!(SHOP, SSHD, PRIVATE, BIND, "etcd", "strip", "python3");
        run("backups/superseded.sh", 5, &["restic"], &[]);
    }

    #[test]
    fn a_growing_file_is_restored_without_extra_bytes() {
        needs!(SHOP);
        run("backups/growing.sh", 1, &["restic"], &[("BACKUPS", regrow_testing::size("5", "50").as_ref())]);
    }

    #[test]
    fn failures_are_reported_and_the_last_good_backup_survives() {
        needs!(SHOP);
        run("backups/failures.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn a_killed_agent_continues_a_backup_and_a_restore() {
        needs!(SHOP);
        run("backups/kills.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn backups_go_to_s3_and_to_sftp() {
        needs!(SHOP, Installed("seaweedfs"), "sshd", "ssh");
        run("backups/offsite.sh", 2, &["restic", "seaweedfs"], &[]);
    }

    #[test]
    fn workers_and_tokens_reach_only_their_own_backups() {
        needs!(SHOP);
        run("backups/access.sh", 3, &["restic"], &[]);
    }

    #[test]
    fn the_backups_of_a_worker_go_off_site_through_a_relay() {
        needs!(SHOP, Installed("seaweedfs"));
        run("backups/relay.sh", 4, &["restic", "seaweedfs"], &[]);
    }

    #[test]
    fn a_dump_of_a_worker_goes_off_site_and_is_loaded_there_again() {
        needs!(SHOP, PRIVATE, DOCKER, Package("postgresql"));
        run("backups/relay_dumps.sh", 2, &["restic"], &[]);
    }

    #[test]
    fn a_restore_of_a_cluster_brings_back_a_worker_with_its_data() {
        needs!(SHOP, SSHD, "busybox", "strip");
        run("backups/lost_worker.sh", 5, &["restic"], &[]);
    }

    #[test]
    fn a_volume_returns_to_a_backup() {
        needs!(SHOP, DOCKER);
        run("backups/volumes.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn postgresql_and_mysql_are_dumped_and_loaded() {
        needs!(SHOP, DOCKER, Package("postgresql"), "mariadbd");
        run("backups/dumps.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn a_command_or_a_stop_makes_a_backup_consistent() {
        needs!(SHOP);
        run("backups/consistency.sh", 1, &["restic"], &[]);
    }

    #[test]
    fn a_running_mongodb_is_not_copied() {
        needs!(SHOP, Installed("mongodb"));
        run("backups/other_servers.sh", 1, &["restic", "mongodb"], &[("SERVER", "mongodb".as_ref())]);
    }

    #[test]
    #[ignore = "make soak: the server starts three times, which takes minutes"]
    fn a_running_opensearch_is_not_copied() {
        needs!(SHOP, Installed("opensearch"));
        run("backups/other_servers.sh", 1, &["restic", "opensearch"], &[("SERVER", "opensearch".as_ref())]);
    }

    #[test]
    fn an_app_without_a_spec_keeps_its_uploads() {
        needs!(SHOP, "busybox");
        run("backups/uploads.sh", 3, &["restic"], &[]);
    }

    #[test]
    fn data_moves_with_every_acknowledged_write() {
        needs!(SHOP, "python3");
        run("backups/moves.sh", 4, &["restic"], &[]);
    }

    #[test]
    fn a_second_pass_has_the_writes_through_mmap() {
        needs!(SHOP, Package("python3"));
        run("backups/mapped.sh", 2, &["restic"], &[]);
    }

    #[test]
    fn a_move_that_fails_or_is_killed_loses_nothing() {
        needs!(SHOP);
        run("backups/move_failures.sh", 2, &["restic"], &[]);
    }

    #[test]
    fn the_postgresql_of_a_compose_file_moves_and_returns_after_a_loss() {
        needs!(SHOP, PRIVATE, DOCKER, Package("postgresql"));
        run("backups/lost_database.sh", 3, &["restic"], &[]);
    }
}
