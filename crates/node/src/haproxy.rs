//! HAProxy's runtime socket: one command a connection, an answer until its end.
//!
//! Source: HAProxy management guide, section 9.3 "Unix Socket commands".

use crate::error::{error, io_error};
use crate::proc::{self, SignalDisposition};
use nix::sys::signal::Signal;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::ProcessId;
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// Longest that HAProxy may take to answer a command: it answers between two events, in microseconds.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Largest answer that is read, bytes: `show stat` has about 300 for each server.
const ANSWER_BYTES_MAX: u64 = 64 << 20;
/// How long a master that is not loading anything may leave the old worker in its place before that is a refusal.
const REFUSED_AFTER: Duration = Duration::from_secs(5);
/// Time between two looks for the new worker.
const RELOAD_LOOK_EVERY: Duration = Duration::from_millis(10);
/// Most of an answer that is quoted.
const QUOTED_BYTES_MAX: usize = 512;

/// HAProxy's responses to a successful command. The usual one is empty; anything else is a refusal.
const ACCEPTED: [&str; 5] = [
    "New server registered.",
    "Server deleted.",
    "New map created.",
    "New event handler registered.",
    "Health check/agent already enabled.",
];
/// Commands that set an address answer with the change that they made.
const ACCEPTED_BEGINNINGS: [&str; 5] =
    ["IP changed from ", "port changed from ", "no need to change ", "nothing changed", "FQDN changed from "];

/// Sends one command and gives the answer, trimmed.
pub async fn ask(socket: &str, command: &str) -> Result<String, WorldError> {
    if command.contains(['\n', '\r']) {
        return Err(error(WorldErrorKind::Other, format!("`{}` is more than one command", command.escape_debug())));
    }
    exchange(socket, command, "").await
}

/// Sends a command with lines that follow it. The lines never appear in an error: they may be a private key.
pub async fn ask_with(socket: &str, command: &str, payload: &str) -> Result<String, WorldError> {
    // An empty line would end the payload.
    let lines: String = payload.lines().filter(|line| !line.trim().is_empty()).flat_map(|line| [line, "\n"]).collect();
    exchange(socket, command, &format!(" <<\n{lines}")).await
}

async fn exchange(socket: &str, command: &str, payload: &str) -> Result<String, WorldError> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(format!("{command}{payload}\n").as_bytes()).await?;
        let mut answer = Vec::new();
        stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
        Ok::<_, io::Error>(String::from_utf8_lossy(&answer).trim().to_owned())
    };
    let what = || format!("cannot ask HAProxy at {socket}: `{command}`");
    match tokio::time::timeout(ANSWER_WAIT_MAX, exchange).await {
        Ok(answer) => answer.map_err(|source| io_error(what(), &source)),
        Err(_) => Err(error(WorldErrorKind::Timeout, format!("{}: no answer within {ANSWER_WAIT_MAX:?}", what()))),
    }
}

/// Sends commands in order; each must be accepted. Stops at the first that is not: those before it are done.
pub async fn tell(socket: &str, commands: &[String]) -> Result<(), WorldError> {
    for command in commands {
        let answer = ask(socket, command).await?;
        if !accepts(&answer) {
            let answer = regrow_text::truncated(&answer, QUOTED_BYTES_MAX);
            let text = format!("HAProxy at {socket} refused `{command}`: {answer}");
            return Err(error(WorldErrorKind::Refused, text));
        }
    }
    Ok(())
}

fn accepts(answer: &str) -> bool {
    let fine = |line: &str| {
        ACCEPTED.contains(&line) || ACCEPTED_BEGINNINGS.iter().any(|beginning| line.starts_with(beginning))
    };
    answer.lines().map(str::trim).filter(|line| !line.is_empty()).all(fine)
}

/// The process that answers at the socket.
pub(crate) async fn worker(socket: &str) -> Result<u32, WorldError> {
    let info = ask(socket, "show info").await?;
    info.lines().find_map(|line| line.strip_prefix("Pid: ")?.trim().parse().ok()).ok_or_else(|| {
        let info = regrow_text::truncated(&info, QUOTED_BYTES_MAX);
        error(WorldErrorKind::Refused, format!("HAProxy at {socket} does not say its Pid in `show info`: {info}"))
    })
}

/// Makes a master load its files again, and returns the new worker.
pub async fn reload(socket: &str, master: ProcessId, within: Duration) -> Result<u32, WorldError> {
    let signal = Signal::SIGUSR2;
    crate::signal_handler::wait_for_handler("HAProxy", master, signal).await?;
    let reload = Reload::of(socket, master, signal).await;
    crate::signal::send(master, signal).map_err(|source| io_error("cannot signal HAProxy", &source))?;
    reload.done(within).await
}

/// A HAProxy that is about to be told to reload.
pub(crate) struct Reload<'a> {
    socket: &'a str,
    master: ProcessId,
    signal: Signal,
    worker: Option<u32>,
    children: BTreeSet<u32>,
}

impl<'a> Reload<'a> {
    /// Looks at it before it is told.
    pub(crate) async fn of(socket: &'a str, master: ProcessId, signal: Signal) -> Reload<'a> {
        Reload { socket, master, signal, worker: worker(socket).await.ok(), children: children(master.pid) }
    }

    /// Waits until another worker answers at the socket: the files are loaded. That may take `within`, for as long as
    /// HAProxy is seen to be at it.
    pub(crate) async fn done(&self, within: Duration) -> Result<u32, WorldError> {
        let begun_at = tokio::time::Instant::now();
        let mut idle_since = begun_at;
        loop {
            let answer = worker(self.socket).await;
            if let Ok(pid) = answer
                && Some(pid) != self.worker
            {
                return Ok(pid);
            }
            if self.is_loading() {
                idle_since = tokio::time::Instant::now();
            }
            let late = begun_at.elapsed() >= within;
            if !late && idle_since.elapsed() < REFUSED_AFTER {
                tokio::time::sleep(RELOAD_LOOK_EVERY).await;
                continue;
            }
            let pid = answer?;
            let (socket, elapsed) = (self.socket, begun_at.elapsed().as_secs());
            let why = if self.is_loading() {
                "it still loads the files: raise reload.timeout if it needs longer"
            } else {
                "HAProxy refused the files; its output has the reason"
            };
            let text =
                format!("the old worker (pid {pid}) still answers at {socket} {elapsed} s after the reload: {why}");
            return Err(error(WorldErrorKind::Refused, text));
        }
    }

    /// The master takes no signals while it reads its files anew; later versions have a new worker read them.
    fn is_loading(&self) -> bool {
        !matches!(proc::takes(self.master.pid, self.signal as i32), Some(SignalDisposition::Handles) | None)
            || !children(self.master.pid).is_subset(&self.children)
    }
}

/// The processes that a process has started and that are there.
fn children(pid: u32) -> BTreeSet<u32> {
    let listed = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    listed.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows which answers mean done; anything unknown is a refusal.
    #[test]
    fn answers() {
        for answer in ["", "New server registered.", "IP changed from '127.0.0.1' to '127.0.0.2', by stats socket."] {
            assert!(accepts(answer), "{answer}");
        }
        for answer in
            ["No such server.", "Unknown command: 'x'", "Permission denied", "Server deleted.\nNo such server."]
        {
            assert!(!accepts(answer), "{answer}");
        }
    }
}
