//! Groups of machines and address pools with real agents and moto, an emulator of AWS. Each test is a script in this folder,
//! which says at its top what it shows.

use crate::support::needs::{PYTHON, SCRIPT};
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn spot_machines_join_and_are_replaced_without_a_failed_request() {
    needs!(SCRIPT, Installed("moto"), "dpkg-deb", "haproxy");
    run("ec2/nodes.sh", 5, &["moto"], &[]);
}

#[test]
fn machines_get_their_keys_from_a_job() {
    needs!(SCRIPT, Installed("moto"), "dpkg-deb", "haproxy");
    run("ec2/nodes.sh", 3, &["moto"], &[("BY_JOB", "yes".as_ref())]);
}

#[test]
fn each_address_has_one_holder() {
    needs!(SCRIPT, Installed("moto"));
    run("ec2/addresses.sh", 2, &["moto"], &[]);
}

mod long {
    use super::*;

    #[test]
    fn kills_and_refusals_leak_no_machine() {
        needs!(SCRIPT, Installed("moto"));
        run("ec2/faults.sh", 1, &["moto"], &[]);
    }

    #[test]
    fn machines_without_an_agent_are_watched_and_drained() {
        needs!(SCRIPT, Installed("moto"));
        run("ec2/plain.sh", 1, &["moto"], &[]);
    }

    #[test]
    fn templates_hooks_and_scaling() {
        needs!(SCRIPT, Installed("moto"), "prometheus");
        run("ec2/settings.sh", 1, &["moto"], &[]);
    }

    #[test]
    fn a_job_launches_one_machine() {
        needs!(SCRIPT, PYTHON, Installed("moto"), "ansible-playbook", "sshd", "sudo");
        let python = regrow_testing::installed(crate::support::python::CURRENT).join("bin/python");
        run("ec2/launch.sh", 1, &["moto"], &[("SLACK_PYTHON", python.as_ref())]);
    }
}
