//! Services with a primary, on real databases. Each script says at its top what it shows.

use crate::network::PRIVATE;
use crate::support::needs::SCRIPT;
use crate::support::script::run;
use regrow_testing::{installed, needs};

#[test]
fn connections_follow_the_primary_of_redis() {
    needs!(SCRIPT, "dig", "haproxy", "iptables", "redis-server");
    run("roles/redis.sh", 2, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn patroni_loses_no_commit_and_gets_a_new_replica() {
        needs!(SCRIPT, PRIVATE, Package("postgresql"), Installed("patroni"), "haproxy");
        run("roles/patroni.sh", 5, &[], &[("PATRONI", installed("patroni").as_os_str())]);
    }
}
