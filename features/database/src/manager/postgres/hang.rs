//! Ends a PostgreSQL that runs and accepts no connections.
//!
//! Patroni checks its server over a connection that it keeps, so it notices nothing. Its switchover would wait for that connection
//! to close. After a kill, it restarts the server or fails over.

use super::client::Server;
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;

/// The exit code of pg_isready for that. A server that recovers, stops or is full does respond.
const NO_RESPONSE: i32 = 2;

/// Returns whether it has killed one.
pub(super) async fn kill_if_hanging(server: &Server, data: &Path) -> bool {
    let Some(postmaster) = postmaster(data) else { return false };
    let probe = server.command("pg_isready").args(["--quiet", "--timeout=10"]).status().await;
    probe.is_ok_and(|status| status.code() == Some(NO_RESPONSE)) && kill_process(postmaster, Signal::KILL).is_ok()
}

/// A recovery in single-user mode has a negative number there.
fn postmaster(data: &Path) -> Option<Pid> {
    let text = std::fs::read_to_string(data.join("postmaster.pid")).ok()?;
    let number: u32 = text.lines().next()?.parse().ok()?;
    // After a power cut the file remains, and another process can have that number.
    let working_folder = std::fs::read_link(format!("/proc/{number}/cwd")).ok()?;
    if working_folder != data.canonicalize().ok()? {
        return None;
    }
    Pid::from_raw(number.try_into().ok()?)
}
