//! DNS and Consul's API with unchanged clients. Each test is a script in this folder, which says at its top what it shows.
//! It runs on the first of some hosts (network namespaces), where agents have their default ports.

#![allow(clippy::print_stderr, reason = "a test that is skipped says so")]

#[path = "../support/mod.rs"]
mod support;

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use support::hosts::Hosts;
use support::{Cluster, guide, python};

/// Where `scripts/install.sh` puts Consul's own command line, and a Prometheus that can use Consul.
const CONSUL: &str = "/usr/local/lib/regrow-tests/consul/bin";
const PROMETHEUS: &str = "/usr/local/lib/regrow-tests/prometheus/bin";

const PY_CONSUL: &str = "py-consul[asyncio]==1.8.0 pytest pytest-asyncio packaging";

fn run(script: &str, count: u8, variables: &[(&str, &OsStr)]) {
    let folder = Cluster::empty();
    let Some(hosts) = Hosts::or_skip(count, &[]) else { return };
    // Servers and clients run as other users.
    std::fs::set_permissions(folder.path(""), PermissionsExt::from_mode(0o755)).expect("the folder is ours");
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let binaries = Path::new(env!("CARGO_BIN_EXE_regrow")).with_file_name("");
    let output = File::create(folder.path("output")).expect("a file");
    let mut shell = hosts.command(1, "bash");
    shell.arg(repository.join("tests/registry").join(script)).current_dir(folder.path(""));
    shell
        .env("PATH", format!("{}:{CONSUL}:{PROMETHEUS}:/usr/sbin:/usr/bin", binaries.display()))
        .env("REPOSITORY", repository);
    shell.envs((1..=count).map(|host| (format!("HOST{host}"), hosts.name(host)))).envs(variables.iter().copied());
    let status = shell.stdout(output.try_clone().expect("a copy")).stderr(output).status().expect("bash runs");
    eprintln!("{}", folder.read("output"));
    assert!(status.success(), "{script} failed");
}

fn is_installed(folder: &str) -> bool {
    std::fs::metadata(folder).inspect_err(|error| eprintln!("skipped: {folder}: {error}")).is_ok()
}

#[test]
fn galera() {
    run("galera.sh", 4, &[]);
}

#[test]
fn resolvers_and_proxies() {
    if is_installed(PROMETHEUS) {
        run("resolvers.sh", 2, &[]);
    }
}

#[test]
fn service_files() {
    run("files.sh", 1, &[]);
}

#[test]
fn failures() {
    run("failures.sh", 3, &[]);
}

#[test]
fn access() {
    run("access.sh", 1, &[]);
}

#[test]
fn watchers() {
    run("watchers.sh", 1, &[]);
}

#[test]
fn consuls_command_line() {
    if is_installed(CONSUL) {
        run("consul.sh", 2, &[]);
    }
}

#[test]
fn py_consuls_own_tests() {
    let Some(python) = python::script(PY_CONSUL, "py_consul.py") else { return };
    let source = Path::new(python.get_program()).with_file_name("source");
    if source.read_dir().ok().and_then(|mut files| files.next()).is_none() {
        let download = "-m pip download -q --no-deps --no-binary py-consul py-consul==1.8.0 -d".split(' ');
        assert!(Command::new(python.get_program()).args(download).arg(&source).status().expect("pip runs").success());
    }
    run("py-consul.sh", 1, &[("PYTHON", python.get_program()), ("SOURCE", source.as_os_str())]);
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
