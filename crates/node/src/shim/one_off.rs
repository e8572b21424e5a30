//! The two roles of the shim for a one-off command.
//!
//! The holder passes signals on, and kills all that is left when the command or the agent ends.

use super::command::{become_command, peek_order, refuse, take_order};
use crate::supervisor::KILLED;
use crate::supervisor::family::{Spare, end_all};
use nix::sys::signal::{SigSet, Signal, killpg};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use regrow_model::process::Process;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{self, PidfdFlags};
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

/// First argument of the holder; the second is the agent's process id.
pub(crate) const HOLD: &str = "hold-one-off";

/// First argument of the launcher; the second is the holder's process id.
pub(super) const LAUNCH: &str = "launch-one-off";

/// Tells the holder to kill everything.
pub(crate) const KILL_ALL: Signal = Signal::SIGUSR1;

/// How often the memory of a build is measured, for a node without control groups. Runtimes reserve too much address space for setrlimit.
const MEMORY_CHECK_PERIOD: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };

pub(super) fn hold(agent: Option<OsString>) -> ExitCode {
    let ended = pid(agent).and_then(watch);
    end_all(Spare::Nothing);
    ended.map_or_else(refuse, ExitCode::from)
}

pub(super) fn launch(holder: Option<OsString>) -> ExitCode {
    match pid(holder).and_then(|holder| Ok((holder, prepare()?))) {
        Ok((holder, process)) => become_command(&process, Some(holder)),
        Err(error) => refuse(error),
    }
}

/// Returns the command's exit code.
fn watch(agent: u32) -> io::Result<u8> {
    // Ctrl-C in the agent's own terminal is not for the command.
    process::setsid()?;
    process::set_child_subreaper(Some(process::getpid()))?;
    let agent_ended = process::pidfd_open(crate::signal::pid(agent), PidfdFlags::empty())?;
    if process::getppid() != Some(crate::signal::pid(agent)) {
        return Ok(KILLED);
    }
    super::default_signals();
    let handled = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM, KILL_ALL]);
    handled.thread_block()?;
    let signals = SignalFd::with_flags(&handled, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;

    // The arguments before the role lead to the shim.
    let leading = std::env::args_os().skip(1).take_while(|word| word != HOLD);
    let mut child =
        Command::new("/proc/self/exe").args(leading).args([LAUNCH, &std::process::id().to_string()]).spawn()?;
    let child_ended = process::pidfd_open(crate::signal::pid(child.id()), PidfdFlags::empty())?;
    let group = nix::unistd::Pid::from_raw(child.id().cast_signed());
    let memory_max = peek_order()?.sandbox.and_then(|sandbox| Some(sandbox.build?.memory_bytes));
    loop {
        let ended = [&agent_ended, &child_ended].map(|pidfd| PollFd::new(pidfd, PollFlags::IN));
        let mut ready = Vec::from_iter(ended.into_iter().chain([PollFd::new(&signals, PollFlags::IN)]));
        rustix::io::retry_on_intr(|| poll(&mut ready, memory_max.and(Some(&MEMORY_CHECK_PERIOD))))?;
        if let Some(status) = child.try_wait()? {
            return Ok(status.code().or(status.signal().map(|signal| 128 + signal)).map_or(KILLED, |code| code as u8));
        }
        if !ready[0].revents().is_empty() {
            return Ok(KILLED);
        }
        if let Some(bytes) = memory_max
            && crate::proc::descendants_bytes(std::process::id())? > bytes
        {
            return Ok(KILLED);
        }
        match signals.read_signal()?.map(|info| Signal::try_from(info.ssi_signo.cast_signed())).transpose()? {
            Some(KILL_ALL) => return Ok(KILLED),
            // The launcher may not have its group yet.
            Some(signal) => _ = killpg(group, signal).or_else(|_| nix::sys::signal::kill(group, signal)),
            None => {}
        }
    }
}

/// Reads the order, and gives the standard streams to its user.
fn prepare() -> io::Result<Process> {
    let order = take_order()?;
    process::setsid()?;
    if io::stdin().is_terminal() {
        process::ioctl_tiocsctty(io::stdin())?;
    }
    // Programs open them again by name, as /dev/stderr. An unknown user is reported later.
    let user = crate::owner::of_process(&order).unwrap_or_default();
    for stream in [rustix::stdio::stdin(), rustix::stdio::stdout(), rustix::stdio::stderr()] {
        let _ = std::os::unix::fs::fchown(stream, user, None);
    }
    Ok(order)
}

fn pid(word: Option<OsString>) -> io::Result<u32> {
    word.and_then(|word| word.to_str()?.parse().ok()).ok_or_else(|| io::ErrorKind::InvalidInput.into())
}
