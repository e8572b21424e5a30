//! Notifications and chat with the real binary, against local servers. `slack_server.py` describes the one for Slack.

mod commands;
mod notifications;
mod on_call;
mod outbound_proxy;
mod servers;
mod targets;

use crate::support::needs::PYTHON;
use regrow_testing::needs;

#[test]
fn slacks_own_libraries_work_with_the_local_server() {
    needs!(PYTHON);
    let mut script = servers::script("slack_conformance.py");
    assert!(script.status().expect("Python runs").success());
}
