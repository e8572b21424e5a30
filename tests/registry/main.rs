//! DNS and Consul's API with unchanged clients. Each test is a script in this folder, which says at its top what it shows.
//! It runs on the first of some hosts (network namespaces), where agents have their default ports.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use std::path::Path;
use std::process::Command;
use support::hosts::Hosts;
use support::script::run;
use support::{Cluster, guide, python};

const PY_CONSUL: &str = "py-consul[asyncio]==1.8.0 pytest pytest-asyncio packaging";

#[test]
fn galera() {
    run("registry/galera.sh", 4, &[], &[]);
}

#[test]
fn resolvers_and_proxies() {
    run("registry/resolvers.sh", 2, &["prometheus"], &[]);
}

#[test]
fn service_files() {
    run("registry/files.sh", 1, &[], &[]);
}

#[test]
fn failures() {
    run("registry/failures.sh", 3, &[], &[]);
}

#[test]
fn access() {
    run("registry/access.sh", 1, &[], &[]);
}

#[test]
fn watchers() {
    run("registry/watchers.sh", 1, &[], &[]);
}

#[test]
fn consuls_command_line() {
    run("registry/consul.sh", 2, &["consul"], &[]);
}

#[test]
fn py_consuls_own_tests() {
    let Some(python) = python::script(PY_CONSUL, "py_consul.py") else { return };
    let source = Path::new(python.get_program()).with_file_name("source");
    if source.read_dir().ok().and_then(|mut files| files.next()).is_none() {
        let download = "-m pip download -q --no-deps --no-binary py-consul py-consul==1.8.0 -d".split(' ');
        assert!(Command::new(python.get_program()).args(download).arg(&source).status().expect("pip runs").success());
    }
    run("registry/py-consul.sh", 1, &[], &[("PYTHON", python.get_program()), ("SOURCE", source.as_os_str())]);
}

/// Shows that the example of the guide is true.
#[test]
fn the_page_is_true() {
    let (mut agent, Some(hosts)) = (Cluster::empty(), Hosts::or_skip(1, &[])) else { return };
    agent.start_on(&hosts, 1, &["agent", "--node", "n1", "--http", "127.0.0.1:8500", "--dns", "127.0.0.1:8600"]);
    support::until("the agent answers", || agent.try_status());
    for example in guide::examples("registry.md") {
        let script = format!("regrow() {{ \"$0\" --data data \"$@\"; }}; exec 2>&1\n{}", example.command);
        let mut shell = hosts.command(1, "sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_regrow")]).current_dir(agent.path(""));
        example.check("registry.md", &String::from_utf8_lossy(&shell.output().expect("sh runs").stdout));
    }
}
