//! Every complete spec of the guides starts.

use regrow_testing::needs;
use std::process::Command;

#[test]
fn complete_specs_start() {
    needs!(Root, "bwrap", "curl", "git", "haproxy", "ip", "python3", "redis-server", "unshare");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/python/guide_specs.py");
    let status = Command::new("python3").args([script, crate::support::program()]).status().expect("python runs");
    assert!(status.success(), "a page of the docs is not true");
}
