//! The script of a check, in the sandbox of its instance.

use crate::exec::{self, Exec, Leftovers};
use crate::probe;
use crate::provider::ShimCommand;
use crate::shim::SandboxLauncher;
use regrow_model::sandbox::Sandbox;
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
    let inside = environment.iter().map(|(name, value)| (name.to_string(), value.clone())).collect();
    let launcher = SandboxLauncher::new(shim, sandbox.clone(), command, directory, inside);
    let outside = Vec::from_iter(launcher.environment.iter().map(|(name, value)| (name.as_str(), value.clone())));
    let exec =
        Exec { command: &launcher.command, directory: "/", environment: &outside, timeout, leftovers: Leftovers::Kill };
    probe::verdict(exec::run_shown_as(exec, None, &exec::shown(command)).await)
}
