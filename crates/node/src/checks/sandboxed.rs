//! The script of a check, in the sandbox of its instance or as the unprivileged user.

use crate::exec::{self, Exec, Leftovers};
use crate::probe;
use crate::provider::ShimCommand;
use crate::shim::SandboxLauncher;
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::sandbox::Sandbox;
use std::collections::BTreeMap;
use std::time::Duration;

/// Whether the script has passed, and its output.
pub(super) async fn run(
    shim: &ShimCommand,
    sandbox: &Sandbox,
    command: &[String],
    directory: &str,
    environment: &[(&str, String)],
    timeout: Duration,
) -> (bool, String) {
    // The folder of a service from outside the app is not in the sandbox.
    let directory = if sandbox.has_release(directory) { directory } else { "/" };
    launch(&SandboxLauncher::new(shim, sandbox.clone(), command, directory, owned(environment)), command, timeout).await
}

/// The same as the unprivileged user.
pub(super) async fn run_unprivileged(
    shim: &ShimCommand,
    command: &[String],
    directory: &str,
    environment: &[(&str, String)],
    timeout: Duration,
) -> (bool, String) {
    // The spec's folder can be closed to a user whose check needs nothing of it.
    let directory = if crate::sandbox::is_closed(directory.as_ref()) { "/" } else { directory };
    let launcher = SandboxLauncher::as_user(shim, UNPRIVILEGED_USER, command, directory, owned(environment));
    launch(&launcher, command, timeout).await
}

async fn launch(launcher: &SandboxLauncher, command: &[String], timeout: Duration) -> (bool, String) {
    let outside = Vec::from_iter(launcher.environment.iter().map(|(name, value)| (name.as_str(), value.clone())));
    let exec =
        Exec { command: &launcher.command, directory: "/", environment: &outside, timeout, leftovers: Leftovers::Kill };
    probe::verdict(exec::run_shown_as(exec, None, &exec::shown(command)).await)
}

fn owned(environment: &[(&str, String)]) -> BTreeMap<String, String> {
    environment.iter().map(|(name, value)| (name.to_string(), value.clone())).collect()
}
