//! Secrets with real agents. Each test is a script in this folder, which says at its top what it shows.

use crate::support::needs::SCRIPT;
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn no_value_appears_anywhere() {
    needs!(SCRIPT, "etcdctl", "openssl");
    run("secrets/hidden.sh", 2, &[], &[]);
}

#[test]
fn imports_and_rights() {
    needs!(SCRIPT, "ansible-playbook");
    run("secrets/import.sh", 1, &[], &[]);
}

#[test]
fn a_restore_checks_the_master_key() {
    needs!(SCRIPT);
    run("secrets/restore.sh", 1, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn many_master_keys_with_kills() {
        needs!(SCRIPT, "etcdctl", "openssl");
        run("secrets/rotation.sh", 1, &[], &[]);
    }
}
