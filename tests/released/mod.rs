//! What earlier releases answered and stored goes on working.
//!
//! The recordings beside this file are named after the commit that made them. To record one:
//!
//!     REGROW_PROGRAM=$(scripts/build-release.sh COMMIT) REGROW_RECORD=COMMIT make t T=released::
//!
//! The scripts fit the last release. To record an earlier one again, use the tests of its own commit.

mod answers;
mod store;
mod upgrade;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The releases.
const FIRST: &str = "675ebbc";
const SECOND: &str = "7c67dd9";
const THIRD: &str = "79790ea";
pub(crate) const FOURTH: &str = "e845f196";

/// The path of a release's binary.
pub(crate) fn build(release: &str) -> String {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let built =
        Command::new(repository.join("scripts/build-release.sh")).arg(release).stderr(Stdio::inherit()).output();
    let built = built.expect("it runs");
    assert!(built.status.success(), "cannot build the release {release}");
    String::from_utf8(built.stdout).expect("a path").trim_end().to_owned()
}

fn recording(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(name)
}

/// Whether the program under test is that of a release, and its recordings are to be written.
fn is_recording(commit: &str) -> bool {
    std::env::var_os("REGROW_PROGRAM").is_some() && std::env::var("REGROW_RECORD").is_ok_and(|wanted| wanted == commit)
}

/// Runs a `secret set` with its value.
fn set_secret(mut command: Command, value: &str) {
    let mut child = command.stdin(Stdio::piped()).spawn().expect("it runs");
    child.stdin.take().expect("a pipe").write_all(value.as_bytes()).expect("written");
    assert!(child.wait().expect("it ends").success());
}
