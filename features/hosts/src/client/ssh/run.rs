//! One command on one host.

use super::Ssh;
use super::folder::Log;
use super::opening::{ClosedConnections, Opening, is_dropped};
use crate::decide::Target;
use crate::decide::report::Ending;
use regrow_node::output::Output;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};
use tokio::time::Instant;

/// The exit code of `ssh` when `ssh` itself failed.
const SSH_FAILED: i32 = 255;
/// Longest time to read output after `ssh` has exited: a shared connection may hold it open.
const DRAIN_WAIT_MAX: Duration = Duration::from_millis(200);
/// One read of output.
const READ_BYTES: usize = 16 << 10;
/// Longest line that is reported whole; a longer one is reported in pieces.
const LINE_BYTES_MAX: usize = 64 << 10;

/// Which output a line came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// The command to run, the same on every host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run<'a> {
    /// A line for the remote user's shell; see [`crate::decide::quoted`].
    pub line: &'a str,
    /// File that the command reads as its standard input; without one it reads nothing.
    pub input: Option<&'a Path>,
    /// Longest that it may take, connecting included.
    pub timeout: Duration,
    /// Bytes that are kept of each output: its beginning and its end.
    pub output_bytes_max: usize,
}

/// The result of a command.
#[derive(Clone, Debug)]
pub(crate) struct CommandResult {
    /// How it ended.
    pub ending: Ending,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Ssh {
    /// Runs a command on a host, and calls `each` with every line as it arrives.
    pub(crate) async fn run(&self, target: &Target, run: Run<'_>, mut each: impl FnMut(Stream, &str)) -> CommandResult {
        let mut until = Instant::now() + run.timeout;
        let mut drops = ClosedConnections::new();
        loop {
            // Its time does not run while others open their connections.
            let waits = Instant::now();
            let opening = self.opening(target).await;
            until += waits.elapsed();
            let (said, dropped) = self.once(target, run, until, opening, &mut each).await;
            let Ending::Unreachable { reason } = &said.ending else { return said };
            if !dropped {
                return said;
            }
            let why = tokio::time::timeout_at(until, self.dropped(target, reason, &mut drops)).await;
            if let Some(reason) = why.unwrap_or_else(|_| Some(reason.clone())) {
                return CommandResult { ending: Ending::Unreachable { reason }, ..said };
            }
        }
    }

    /// One try. Also whether the server hung up before anything had begun.
    async fn once(
        &self,
        target: &Target,
        run: Run<'_>,
        until: Instant,
        opening: Option<Opening>,
        each: &mut impl FnMut(Stream, &str),
    ) -> (CommandResult, bool) {
        let unreachable = |reason: String| {
            let (stdout, stderr) = (String::new(), String::new());
            (CommandResult { ending: Ending::Unreachable { reason }, stdout, stderr }, false)
        };
        let log = self.folder.log();
        let input = match run.input.map(std::fs::File::open) {
            None => Stdio::null(),
            Some(Ok(file)) => Stdio::from(file),
            Some(Err(source)) => return unreachable(format!("cannot read the input: {source}")),
        };
        let keep = self.folder.has_room();
        let program = if target.local { "sh" } else { "ssh" };
        let mut command = if target.local { Command::new(program) } else { super::program() };
        if target.local {
            command.arg("-c");
        } else {
            command.args(["-o", "PermitLocalCommand=yes", "-o", &log.mark()]);
            command.args(self.arguments(target, log.path(), keep));
        }
        command.arg(run.line);
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
        let mut child = match command.spawn() {
            Ok(child) => child,
            Err(source) if source.kind() == std::io::ErrorKind::NotFound => {
                return unreachable(format!("there is no `{program}` here: install openssh-client"));
            }
            Err(source) => return unreachable(format!("cannot run `{program}`: {source}")),
        };
        let mut stdout = Taken::new(child.stdout.take(), run.output_bytes_max);
        let mut stderr = Taken::new(child.stderr.take(), run.output_bytes_max);
        let status = {
            let all = follow(&mut child, &mut stdout, &mut stderr, each, opening, &log);
            tokio::time::timeout_at(until, all).await
        };
        let mut dropped = false;
        let ending = match status {
            Err(_) => {
                end_group(&mut child).await;
                Ending::TimedOut
            }
            Ok(Err(source)) => Ending::Unreachable { reason: format!("cannot wait for `{program}`: {source}") },
            Ok(Ok(status)) if target.local => {
                Ending::Exited { exit: status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) }
            }
            Ok(Ok(status)) if !stopped(status) => Ending::Exited { exit: status.code().unwrap_or(SSH_FAILED) },
            Ok(Ok(status)) => match self.lost(target, status, &log, &stderr.kept, keep).await {
                Some((reason, nothing_began)) => {
                    dropped = nothing_began;
                    // Without the host's name in them, equal reasons are together.
                    let place = format!(" {}", target.address.as_ref().unwrap_or(&target.name));
                    Ending::Unreachable { reason: reason.replace(&format!("host{place} "), "").replace(&place, "") }
                }
                None => Ending::Exited { exit: SSH_FAILED },
            },
        };
        stdout.tell_rest(Stream::Stdout, each);
        stderr.tell_rest(Stream::Stderr, each);
        (CommandResult { ending, stdout: stdout.kept.whole(), stderr: stderr.kept.whole() }, dropped)
    }

    /// Why `ssh` itself failed, and whether it is certain that a server hung up before the command began. `None` where
    /// it did its part, and the command ended with 255 or by a signal.
    ///
    /// Most of what keeps a connection from being opened is in its log. What ends one later leaves nothing there: a
    /// connection that is kept is gone then, and any other is named in the last line of standard error.
    async fn lost(
        &self,
        target: &Target,
        status: ExitStatus,
        log: &Log,
        stderr: &Output,
        keep: bool,
    ) -> Option<(String, bool)> {
        const LOST: &str = "the connection was lost while the command ran";
        let lost = |reason: &str| Some((reason.to_owned(), false));
        if let Some(signal) = status.signal() {
            return lost(&format!("`ssh` here was ended by signal {signal}"));
        }
        if let Some(reason) = log.reason() {
            // Reported by the loop that serves a session, so the command had begun.
            if reason.starts_with("client_loop: ") {
                return lost(LOST);
            }
            let dropped = is_dropped(&reason);
            return Some((reason, dropped));
        }
        match (self.is_kept(target).await, log.has_login()) {
            (SharedConnection::Yes, _) => return None,
            (SharedConnection::No, true) if keep => return lost(LOST),
            // Before the login, or through a connection that was there before: the command may have begun.
            (SharedConnection::No, false) => return lost("the connection was lost"),
            (SharedConnection::Never, false) => {
                return Some(("the connection was closed before the login".to_owned(), true));
            }
            (SharedConnection::No | SharedConnection::Never, true) => {}
        }
        let said = stderr.whole();
        let said = said.trim_end_matches('\n');
        let last = said.strip_suffix('\r').and_then(|said| said.lines().last())?;
        let place = target.address.as_ref().unwrap_or(&target.name);
        let place = place.rsplit_once('@').map_or(place.as_str(), |(_, host)| host);
        let is_lost = last == format!("Connection to {place} closed by remote host.")
            || last.starts_with(&format!("Read from remote host {place}: "))
            || last.starts_with(&format!("Timeout, server {place} not responding"));
        if is_lost { lost(LOST) } else { None }
    }

    /// Asks `ssh` whether there is a connection to a host that it keeps for further commands.
    pub(crate) async fn is_kept(&self, target: &Target) -> SharedConnection {
        // Also where we keep none: the user's own configuration may.
        let log = self.folder.log();
        let mut command = super::program();
        command.args(["-O", "check"]).args(self.arguments(target, log.path(), false));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        match tokio::time::timeout(self.settings.connect_timeout, command.status()).await {
            Ok(Ok(status)) if status.success() => SharedConnection::Yes,
            _ if log.reason().is_some_and(|reason| reason.starts_with("No ControlPath")) => SharedConnection::Never,
            _ => SharedConnection::No,
        }
    }
}

/// Whether a connection is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharedConnection {
    Yes,
    No,
    /// Neither we nor the user's configuration keep any.
    Never,
}

/// Whether `ssh` may have failed, and not the command: by its exit code, or by a signal that it got here.
pub(super) fn stopped(status: ExitStatus) -> bool {
    status.code().is_none_or(|code| code == SSH_FAILED)
}

/// Ends `ssh` and what it started for its way there. A connection that is kept is in no group of ours.
async fn end_group(child: &mut Child) {
    if let Some(pid) = child.id() {
        let _ = rustix::process::kill_process_group(regrow_node::signal::pid(pid), rustix::process::Signal::KILL);
    }
    let _ = child.wait().await;
}

/// Takes both outputs until `ssh` has ended. The first output shows, too, that the connection is open.
async fn follow(
    child: &mut Child,
    stdout: &mut Taken<impl AsyncRead + Unpin>,
    stderr: &mut Taken<impl AsyncRead + Unpin>,
    each: &mut impl FnMut(Stream, &str),
    mut opening: Option<Opening>,
    log: &Log,
) -> std::io::Result<ExitStatus> {
    let mut status = None;
    let mut until = None;
    while !(stdout.ended && stderr.ended && status.is_some()) {
        let opened = async {
            match &opening {
                Some(opening) => opening.ended(log).await,
                None => std::future::pending().await,
            }
        };
        let is_open = tokio::select! {
            () = stdout.take(), if !stdout.ended => {
                stdout.tell(Stream::Stdout, each);
                !stdout.ended
            }
            () = stderr.take(), if !stderr.ended => {
                stderr.tell(Stream::Stderr, each);
                false
            }
            ended = child.wait(), if status.is_none() => {
                status = Some(ended?);
                until = Some(Instant::now() + DRAIN_WAIT_MAX);
                true
            }
            () = opened => true,
            () = tokio::time::sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => break,
        };
        if is_open {
            opening = None;
        }
    }
    match status {
        Some(status) => Ok(status),
        None => child.wait().await,
    }
}

/// One output on its way.
struct Taken<R> {
    reader: Option<R>,
    ended: bool,
    buffer: Vec<u8>,
    kept: Output,
    line: Vec<u8>,
    /// Bytes of `buffer` that the last read filled.
    filled: usize,
}

impl<R: AsyncRead + Unpin> Taken<R> {
    fn new(reader: Option<R>, bytes_max: usize) -> Taken<R> {
        let kept = Output::new(bytes_max);
        Taken { ended: reader.is_none(), reader, buffer: vec![0; READ_BYTES], kept, line: Vec::new(), filled: 0 }
    }

    async fn take(&mut self) {
        let Some(reader) = &mut self.reader else { return };
        match reader.read(&mut self.buffer).await {
            Ok(count @ 1..) => {
                self.kept.add(&self.buffer[..count]);
                self.filled = count;
            }
            _ => self.ended = true,
        }
    }

    fn tell(&mut self, stream: Stream, each: &mut impl FnMut(Stream, &str)) {
        let filled = std::mem::take(&mut self.filled);
        for piece in self.buffer[..filled].split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.line.len() >= LINE_BYTES_MAX {
                each(stream, String::from_utf8_lossy(&self.line).trim_end_matches(['\n', '\r']));
                self.line.clear();
            }
        }
    }

    fn tell_rest(&mut self, stream: Stream, each: &mut impl FnMut(Stream, &str)) {
        if !self.line.is_empty() {
            each(stream, &String::from_utf8_lossy(&self.line));
            self.line.clear();
        }
    }
}
