//! Waits until a program can take a signal.

use crate::error::error;
use crate::proc::{self, SignalDisposition};
use nix::sys::signal::Signal;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::ProcessId;
use std::time::Duration;
use tokio::time::Instant;

/// Longest that a program which has just started may take to have a handler for the signal: until then the signal
/// would kill it.
const HANDLER_WAIT_MAX: Duration = Duration::from_secs(3);
/// Time between two looks for the handler.
const HANDLER_LOOK_EVERY: Duration = Duration::from_millis(10);
/// Looks in a row that must find a signal blocked, before it counts as blocked for good: libraries block all signals
/// for microseconds, and one sent just then kills as soon as that is over.
const BLOCKED_LOOKS: u32 = 4;

/// A program that has no handler is killed by most signals, and one that ignores a signal loses it. One that has just
/// started gets the time to make a handler: HAProxy's master ignores SIGUSR2 until some time after its worker serves.
pub(crate) async fn wait_for_handler(
    instance: impl std::fmt::Display,
    process: ProcessId,
    signal: Signal,
) -> Result<(), WorldError> {
    let begun_at = Instant::now();
    let mut blocked = 0;
    loop {
        let takes = match proc::takes(process.pid, signal as i32) {
            Some(SignalDisposition::Default) if !kills(signal) => return Ok(()),
            // One that is gone is found to be by the sending.
            Some(SignalDisposition::Handles) | None => return Ok(()),
            Some(takes) => takes,
        };
        blocked = if takes == SignalDisposition::Blocks { blocked + 1 } else { 0 };
        if blocked == BLOCKED_LOOKS {
            return Ok(());
        }
        if begun_at.elapsed() >= HANDLER_WAIT_MAX {
            let (pid, why) = (
                process.pid,
                match takes {
                    SignalDisposition::Default => "has no handler for it and would be killed",
                    _ => "ignores it",
                },
            );
            let text =
                format!("cannot send {signal} to {instance} (pid {pid}): it {why}; name the signal that it reloads on");
            return Err(error(WorldErrorKind::Refused, text));
        }
        tokio::time::sleep(HANDLER_LOOK_EVERY).await;
    }
}

/// Whether a signal's default is the end of the process, and no handler can be asked for: SIGKILL and SIGSTOP are
/// meant as they are.
fn kills(signal: Signal) -> bool {
    !matches!(
        signal,
        Signal::SIGKILL | Signal::SIGSTOP | Signal::SIGCONT | Signal::SIGCHLD | Signal::SIGURG | Signal::SIGWINCH
    )
}
