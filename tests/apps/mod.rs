//! `regrow deploy` from a folder. Each script says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::script::run;
use regrow_testing::{installed, needs, size};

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
fn a_compose_file_needs_no_spec() {
    needs!(SCRIPT, DOCKER, "busybox", "haproxy");
    run("apps/compose.sh", 1, &[], &[]);
}

#[test]
fn a_staging_copy_has_its_own_of_everything() {
    needs!(SCRIPT, "busybox", "haproxy");
    run("apps/copies.sh", 1, &[], &[]);
}

#[test]
fn a_larger_site_has_an_additional_instance_during_an_update() {
    needs!(SCRIPT, "haproxy", "perl", "wrk");
    run("apps/surge.sh", 1, &[], &[]);
}

#[test]
fn variables_belong_to_a_release() {
    needs!(SCRIPT, "busybox", "haproxy");
    run("apps/variables.sh", 1, &[], &[]);
}

#[test]
fn a_project_does_not_replace_another_of_its_name() {
    needs!(SCRIPT, "busybox", "git", "haproxy");
    run("apps/projects.sh", 1, &[], &[]);
}

#[test]
#[ignore = "make soak: 1,000 deploys"]
fn a_node_stops_growing() {
    needs!(SCRIPT, "busybox", "etcd");
    run("apps/growth.sh", 3, &[], &[]);
}

#[test]
fn a_canary_judges_itself() {
    needs!(SCRIPT, "haproxy", "python3", "wrk");
    run("apps/canary.sh", 3, &[], &[]);
}

#[test]
fn a_shell_runs_like_a_process() {
    needs!(SCRIPT, "python3");
    run("apps/shell.sh", 2, &[], &[]);
}

#[test]
fn an_app_with_its_own_postgres_under_load() {
    needs!(SCRIPT, Installed("shop-wheels"), "haproxy", "openssl", "pebble", "pg_lsclusters", "wrk");
    run("apps/own_postgres.sh", 4, &[], &[("WHEELS", installed("shop-wheels").as_os_str())]);
}

#[test]
fn a_release_drops_no_file_that_the_app_has_written() {
    needs!(SCRIPT, Installed("restic"), "busybox", "haproxy");
    run("apps/written.sh", 1, &["restic"], &[]);
}

#[test]
fn an_app_that_fills_the_disk_is_stopped() {
    needs!(SCRIPT, "haproxy");
    run("apps/full_disk.sh", 1, &[], &[]);
}

#[test]
fn a_few_slow_requests_show_in_the_percentiles() {
    needs!(SCRIPT, "busybox", "haproxy");
    run("apps/latency.sh", 1, &[], &[]);
}

#[test]
fn a_container_keeps_the_files_that_it_has_written() {
    needs!(SCRIPT, DOCKER, "busybox", "haproxy");
    run("apps/container_files.sh", 1, &[], &[]);
}

#[test]
fn a_deploy_succeeds_only_with_what_will_work() {
    needs!(SCRIPT, "busybox", "git", "haproxy", "perl");
    run("apps/truth.sh", 1, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn each_command_touches_only_its_app() {
        needs!(SCRIPT, "busybox", "haproxy", "perl", "wrk");
        run("apps/everyday.sh", 4, &[], &[]);
    }

    #[test]
    fn commands_work_on_a_half_broken_app() {
        needs!(SCRIPT, "busybox", "haproxy");
        run("apps/half_broken.sh", 1, &[], &[]);
    }

    #[test]
    fn deployed_means_that_the_site_works() {
        needs!(SCRIPT, "haproxy", "perl");
        run("apps/working.sh", 1, &[], &[]);
    }

    #[test]
    fn containers_must_work_and_their_values_belong_to_a_release() {
        needs!(SCRIPT, DOCKER, "busybox", "haproxy");
        run("apps/containers.sh", 1, &[], &[]);
    }

    #[test]
    fn a_deploy_succeeds_only_if_the_apps_work() {
        needs!(SCRIPT, "busybox", "haproxy");
        run("apps/verdicts.sh", 1, &[], &[]);
    }

    #[test]
    fn a_deploy_replaces_lost_files() {
        needs!(SCRIPT, "busybox");
        run("apps/lost_files.sh", 1, &[], &[]);
    }

    #[test]
    fn undeclared_state_gets_a_warning() {
        needs!(SCRIPT, DOCKER, "busybox", "python3");
        run("apps/state.sh", 1, &[], &[]);
    }

    #[test]
    fn a_removed_app_leaves_only_its_data() {
        needs!(SCRIPT, "busybox");
        run("apps/leftovers.sh", 3, &[], &[]);
    }

    #[test]
    fn an_idle_node_reads_no_deployed_file() {
        needs!(SCRIPT, "busybox", "git");
        run("apps/idle.sh", 1, &[], &[]);
    }

    #[test]
    fn faults_leave_one_whole_release() {
        needs!(SCRIPT, "busybox");
        run("apps/faults.sh", 4, &[], &[]);
    }

    #[test]
    fn kills_at_each_step_leave_one_whole_release() {
        needs!(SCRIPT, "busybox", "flock");
        let steps = size("ship", "build ship checkout release rollout rollback");
        run("apps/kills.sh", 3, &[], &[("STEPS", steps.as_ref())]);
    }

    #[test]
    fn a_shell_runs_like_a_container() {
        needs!(SCRIPT, DOCKER, "busybox", "python3");
        run("apps/container_shell.sh", 1, &[], &[]);
    }
}
