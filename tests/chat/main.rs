//! Notifications and chat with the real binary, against local servers. `slack_server.py` describes the one for Slack.

#[path = "../support/mod.rs"]
mod support;

mod commands;
mod notifications;
mod servers;
mod targets;

#[test]
fn slacks_own_libraries_work_with_the_local_server() {
    let Some(mut script) = servers::script("slack_conformance.py") else { return };
    assert!(script.status().expect("Python runs").success());
}
