//! Domains and HTTPS, with real HAProxy and `pebble`. Each script says at its top what it shows.
//!
//! The hosts have no way out, so no test can reach a real authority.

use crate::support::needs::{PYTHON, SCRIPT};
use crate::support::python::CURRENT;
use crate::support::script;
use regrow_testing::Need::{self, All, Program};
use regrow_testing::{installed, needs, size};

const PROXY: Need = All(&[SCRIPT, Program("haproxy"), Program("openssl")]);
const ACME: Need = All(&[PROXY, Program("pebble"), Program("pebble-challtestsrv")]);
pub(crate) const BIND: Need = All(&[Program("named"), Program("tsig-keygen"), Program("dig")]);

/// Each scenario runs on the system's HAProxy, and as a long one on each newer version.
macro_rules! scenarios {
    (short { $($short:tt)* } long { $($long:tt)* } $($other:item)*) => {
        scenarios!(on None, All(&[]); $($short)*);

        mod long {
            use super::*;

            scenarios!(on None, All(&[]); $($long)*);
            $($other)*

            mod on_3_0 {
                use super::*;
                scenarios!(on Some("haproxy-3.0"), Installed("haproxy-3.0"); $($short)* $($long)*);
            }

            mod on_3_2 {
                use super::*;
                scenarios!(on Some("haproxy-3.2"), Installed("haproxy-3.2"); $($short)* $($long)*);
            }
        }
    };
    (on $haproxy:expr, $installed:expr; $($test:ident: $script:literal on $hosts:literal needs $($need:expr),+;)*) => {
        $(
            #[test]
            fn $test() {
                needs!($installed, $($need),+);
                run($script, $hosts, $haproxy);
            }
        )*
    };
}

scenarios! {
    short {
        requests_find_their_route: "routing.sh" on 2 needs PROXY, PYTHON, "promtool";
        the_example_and_https_need_no_root: "example.sh" on 1 needs PROXY, "setpriv";
        troubles_with_the_authority: "authority.sh" on 3 needs ACME, "busybox", "iptables";
        a_failure_closes_open_connections: "failover.sh" on 3 needs PROXY, "iptables";
        a_post_is_sent_once: "once.sh" on 1 needs PROXY;
        a_slow_client_holds_no_worker: "buffer.sh" on 1 needs PROXY;
        the_options_of_a_route_work: "options.sh" on 2 needs PROXY;
        a_server_outside_is_verified: "outside.sh" on 2 needs PROXY;
        visitors_are_steered_without_dns: "steering.sh" on 3 needs PROXY;
        a_change_disturbs_no_other_route: "reloads.sh" on 1 needs PROXY;
        an_update_of_haproxy_is_loaded: "update.sh" on 1 needs PROXY, "busybox";
    }
    long {
        a_fault_is_named_and_the_rest_serves: "faults.sh" on 1 needs PROXY, "busybox";
        a_cluster_orders_each_certificate_once: "cluster.sh" on 5 needs ACME, "etcd", "wrk";
        changes_lose_no_request: "changes.sh" on 3 needs ACME, "wrk";
        unusual_requests_have_the_same_result: "compare.sh" on 1 needs PROXY, PYTHON, "caddy";
        an_unreachable_instance_is_reported: "unreachable.sh" on 2 needs PROXY, "busybox", "iptables";
    }

    #[test]
    fn dns_follows_the_nodes() {
        needs!(PROXY, BIND, "etcd", "wrk");
        run("dns_failover.sh", 4, None);
    }
}

#[test]
fn an_external_account_is_bound() {
    needs!(ACME);
    run("external_account.sh", 2, None);
}

#[test]
fn new_names_get_records_and_certificates() {
    needs!(ACME, BIND);
    run("dns_names.sh", 2, None);
}

#[test]
fn a_dns_provider_that_refuses_is_reported() {
    needs!(PROXY);
    run("dns_provider.sh", 2, None);
}

#[test]
fn a_change_at_hetzner_ends_with_the_short_ttl() {
    needs!(PROXY);
    run("dns_hetzner.sh", 2, None);
}

#[test]
fn records_at_digitalocean_follow_a_node() {
    needs!(PROXY);
    run("dns_digitalocean.sh", 2, None);
}

#[test]
fn records_at_route_53_follow_a_node() {
    needs!(PROXY, Installed("moto"));
    let python = installed("moto").join("bin/python");
    script::run("routes/dns_route53.sh", 1, &["moto"], &[("MOTO_PYTHON", python.as_os_str())]);
}

/// `haproxy`: a folder of `scripts/install.sh`, whose HAProxy replaces the system's.
fn run(name: &str, host_count: u8, haproxy: Option<&str>) {
    let python = installed(CURRENT).join("bin/python");
    let slow_seconds = size(2, 20).to_string();
    let haproxy = haproxy.map(installed).unwrap_or_default();
    let variables = [
        ("GRPC_PYTHON", python.as_os_str()),
        ("SLOW_SECONDS", slow_seconds.as_ref()),
        ("HAPROXY_FOLDER", haproxy.as_os_str()),
    ];
    script::run(&format!("routes/{name}"), host_count, &[], &variables);
}
