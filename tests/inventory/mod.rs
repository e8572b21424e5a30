//! Inventories with real databases, Ansible and sshd. Each script in this folder says at its top what it shows.

mod exec;

use crate::support::needs::{SCRIPT, SSHD};
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn sources() {
    needs!(SCRIPT, Package("postgresql"), "ansible-playbook", "mariadbd", "psql", "sqlite3");
    run("inventory/sources.sh", 1, &[], &[]);
}

#[test]
fn ansible_and_ssh() {
    needs!(SCRIPT, SSHD, "ansible-playbook", "serf");
    run("inventory/live.sh", 2, &[], &[]);
}
