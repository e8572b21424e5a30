//! Names of services and instances, and the private network. Each script says at its top what it shows.

use crate::support::needs::{DOCKER, SCRIPT};
use crate::support::script::run;
use regrow_testing::Need::{self, All, Program};
use regrow_testing::needs;

const NAMES: Need = All(&[SCRIPT, Program("haproxy"), Program("iptables")]);
pub(crate) const PRIVATE: Need = All(&[NAMES, Program("wg"), Program("wireguard-go")]);

#[test]
fn processes_call_services() {
    needs!(NAMES, "setpriv");
    run("network/processes.sh", 3, &[], &[]);
}

#[test]
fn a_cluster_changes_over_and_heals() {
    needs!(PRIVATE, "nft", "tcpdump", "wrk");
    run("network/private.sh", 4, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn containers_call_their_neighbours() {
        needs!(NAMES, DOCKER, "conntrack");
        run("network/containers.sh", 2, &[], &[]);
    }

    #[test]
    fn a_compose_file_runs_on_three_nodes() {
        needs!(PRIVATE, DOCKER, "pg_lsclusters", "wrk");
        run("network/compose.sh", 3, &[], &[]);
    }

    #[test]
    fn zookeeper_elects_a_leader() {
        needs!(NAMES, Need::Package("zookeeper"));
        run("network/zookeeper.sh", 3, &[], &[]);
    }
}
