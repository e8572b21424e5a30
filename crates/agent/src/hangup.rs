//! The end of the terminal that `regrow up` runs in.

use std::io::IsTerminal;
use tokio::signal::unix::{SignalKind, signal};

/// Waits until the terminal is closed, and for ever if this process is to outlive it.
///
/// `reloads`: SIGHUP also asks this agent to read its keys again. It then counts only when the terminal is gone.
pub(super) async fn wait(reloads: bool) {
    let is_watched = if reloads { std::io::stderr().is_terminal() } else { !is_ignored() };
    if let Some(mut hangups) = is_watched.then(|| signal(SignalKind::hangup()).ok()).flatten() {
        while hangups.recv().await.is_some() {
            if !reloads || !std::io::stderr().is_terminal() {
                return;
            }
        }
    }
    std::future::pending().await
}

/// Whether SIGHUP is ignored, as under `nohup`. Source: proc_pid_status(5), where it is the lowest bit of `SigIgn`.
fn is_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & 1 == 1)
}
