//! Python with packages from PyPI. `scripts/install.sh` makes an environment of each `tests/python/NAME.txt`.

use std::path::Path;
use std::process::Command;

/// Current releases of clients and servers.
pub const CURRENT: &str = "python-current";
/// Clients whose last releases need old libraries.
pub const LEGACY: &str = "python-legacy";

/// Runs a script of `tests/python` in an environment.
pub fn script(environment: &str, script: &str) -> Command {
    let mut command = Command::new(regrow_testing::installed(environment).join("bin/python"));
    command.arg("-B").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("python").join(script));
    command
}
