//! DNS and Consul's API with unchanged clients. Each test is a script in this folder, which says at its top what it shows.
//! It runs on the first of some hosts (network namespaces), where agents have their default ports.

use crate::support;
use crate::support::hosts::Hosts;
use crate::support::needs::{NAMESPACES, PYTHON, SCRIPT};
use crate::support::script::run;
use crate::support::{Cluster, guide, python};
use regrow_testing::needs;

#[test]
fn resolvers_and_proxies() {
    needs!(SCRIPT, Installed("prometheus"), "dig", "dnsmasq", "haproxy", "named", "unbound");
    run("registry/resolvers.sh", 2, &["prometheus"], &[]);
}

#[test]
fn service_files() {
    needs!(SCRIPT, "dig", "redis-server");
    run("registry/files.sh", 1, &[], &[]);
}

#[test]
fn failures() {
    needs!(SCRIPT, "dig");
    run("registry/failures.sh", 3, &[], &[]);
}

#[test]
fn access() {
    needs!(SCRIPT);
    run("registry/access.sh", 1, &[], &[]);
}

#[test]
fn consuls_command_line() {
    needs!(SCRIPT, Installed("consul"), "etcd");
    run("registry/consul.sh", 2, &["consul"], &[]);
}

#[test]
fn answers_are_consuls() {
    needs!(SCRIPT, Installed("consul"), "dig", "dnsmasq");
    run("registry/compare.sh", 1, &["consul"], &[]);
}

#[test]
#[ignore = "make soak: it waits for a failover"]
fn patroni_fails_over() {
    needs!(SCRIPT, Package("python3-consul"), "dig", "patroni", "psql");
    run("registry/patroni.sh", 3, &[], &[]);
}

#[test]
#[ignore = "make soak: it needs OpenTofu"]
fn opentofu_keeps_a_large_state() {
    needs!(SCRIPT, Installed("opentofu"));
    run("registry/opentofu.sh", 1, &["opentofu"], &[]);
}

#[test]
#[ignore = "make soak: it needs Traefik"]
fn traefik_follows_catalog_and_keys() {
    needs!(SCRIPT, Installed("traefik"));
    run("registry/traefik.sh", 1, &["traefik"], &[]);
}

/// Shows that the example of the guide is true.
#[test]
fn the_page_is_true() {
    needs!(NAMESPACES, "curl", "dig");
    let (mut agent, hosts) = (Cluster::empty(), Hosts::make(1));
    agent.start_on(&hosts, 1, &["agent", "--node", "n1", "--http", "127.0.0.1:8500", "--dns", "127.0.0.1:8600"]);
    support::until("the agent answers", || agent.try_status());
    for example in guide::examples("toolbox/registry.md") {
        let script = format!("regrow() {{ \"$0\" --data data \"$@\"; }}; exec 2>&1\n{}", example.command);
        let mut shell = hosts.command(1, "sh");
        shell.args(["-c", &script, support::program()]).current_dir(agent.path(""));
        example.check("toolbox/registry.md", &String::from_utf8_lossy(&shell.output().expect("sh runs").stdout));
    }
}

#[test]
fn a_restart_keeps_locks() {
    needs!(SCRIPT);
    run("registry/restart.sh", 2, &[], &[]);
}

#[test]
fn folders_outputs_and_typed_filters() {
    needs!(SCRIPT, "python3");
    run("registry/habits.sh", 1, &[], &[]);
}

#[test]
fn a_database_on_another_machine_is_verified() {
    needs!(SCRIPT, Package("postgresql"), "openssl");
    run("registry/database_tls.sh", 2, &[], &[]);
}

mod long {
    use super::*;

    #[test]
    fn galera() {
        needs!(SCRIPT, Package("galera-4"), "dig", "mariadbd", "named", "rsync");
        if regrow_testing::full() {
            needs!(Package("icinga2-ido-mysql"));
        }
        run("registry/galera.sh", 4, &[], &[]);
    }

    #[test]
    fn watchers() {
        needs!(SCRIPT);
        run("registry/watchers.sh", 1, &[], &[]);
    }

    #[test]
    fn py_consuls_own_tests() {
        needs!(SCRIPT, PYTHON);
        run("registry/py-consul.sh", 1, &[python::CURRENT], &[]);
    }
}
