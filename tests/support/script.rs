//! Tests that are shell scripts. They run on the first of some hosts (network namespaces), with the functions of `lib.sh`.

use super::Cluster;
use super::hosts::Hosts;
use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;

/// Runs `tests/SCRIPT` in an empty folder. `installed` names folders of `scripts/install.sh` whose programs it calls.
pub fn run(script: &str, host_count: u8, installed: &[&str], variables: &[(&str, &OsStr)]) {
    let mut path = Path::new(super::program()).with_file_name("").display().to_string();
    for name in installed {
        path = format!("{path}:{}/bin", regrow_testing::installed(name).display());
    }
    let folder = Cluster::empty();
    let hosts = Hosts::make(host_count);
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = File::create(folder.path("output")).expect("a file");
    let mut shell = hosts.command(1, "bash");
    shell.arg(repository.join("tests").join(script)).current_dir(folder.path(""));
    shell.env("PATH", format!("{path}:/usr/sbin:/usr/bin")).env("REPOSITORY", repository);
    shell.envs((1..=host_count).map(|host| (format!("HOST{host}"), hosts.name(host)))).envs(variables.iter().copied());
    let status = shell.stdout(output.try_clone().expect("a copy")).stderr(output).status().expect("bash runs");
    eprintln!("{}", folder.read("output"));
    assert!(status.success(), "{script} failed");
}
