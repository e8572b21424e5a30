//! The holder: an instance's companion from its start to its end.

use super::cgroup::{self, Group, Limited};
use super::keep::Keep;
use super::line::{self, Splitter, Tail};
use super::read_rate::{self, ReadRate};
use crate::clock::now;
use crate::durable::Reserved;
use crate::error::{error, io_error};
use crate::provider::process::record::{Ended, Folder, Launch, Order, ShimResponse, State};

use crate::secrets::Mask;
use regrow_model::limits;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::{Exit, ExitReason, Process, ProcessId};
use regrow_text::Secret;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FlockOperation, OFlags};
use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, WaitStatus};
use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longest wait for the shim of the life before to let go of the slot.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(2);
/// Time between two looks at something that cannot be waited for.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// Orphans of the instance become the shim's children, and those that have ended are asked for this often.
const REAP_EVERY: Duration = Duration::from_secs(5);
/// Longest that killed leftovers are waited for: a process in an uninterruptible call cannot be ended by anybody.
const LEFTOVERS_WAIT_MAX: Duration = Duration::from_secs(5);
/// One read of output: little enough that what is behind it, such as the end of the process, is not kept waiting.
const READ_BYTES: usize = 16 << 10;
/// Most output that is still taken once the instance has ended: what a leftover goes on printing is not its own.
const DRAIN_BYTES_MAX: usize = 1 << 20;
/// Space kept free for the note of the end, so that a full disk cannot swallow it.
const EXIT_BYTES_RESERVED: u64 = 32 << 10;

/// Reads the [`Order`] from standard input, a socket, answers there, and stays until the instance has ended.
pub(super) fn hold() -> ExitCode {
    // When the machine shuts down, every process gets SIGTERM at once. The instance ends with its shim, so the shim stays
    // until the instance has done what it does on SIGTERM.
    crate::signal::ignore_all_that_end();
    let Ok(mut agent) = take_stdin() else { return ExitCode::FAILURE };
    let mut text = Vec::new();
    let order: Order = match agent.read_to_end(&mut text).map(|_| serde_json::from_slice(&text)) {
        Ok(Ok(order)) => order,
        _ => return ExitCode::FAILURE,
    };
    drop(text);
    let begun = Holder::begin(&order);
    let answer = match &begun {
        Ok(holder) => ShimResponse::Started(holder.state.clone()),
        Err(refused) => ShimResponse::Failed(refused.clone()),
    };
    // An agent that is gone by now reads state.json when it comes back.
    let _ = serde_json::to_vec(&answer).map(|answer| agent.write_all(&answer));
    drop(agent);
    let has_sandbox = order.process.sandbox.is_some();
    drop(order);
    match begun {
        Ok(holder) => {
            holder.stay();
            if has_sandbox {
                cgroup::remove_idle_apps();
            }
            ExitCode::SUCCESS
        }
        Err(_) => ExitCode::FAILURE,
    }
}

/// Standard input as a socket of its own; in its place there is nothing, so that closing the one ends the talk.
fn take_stdin() -> io::Result<UnixStream> {
    let socket = io::stdin().as_fd().try_clone_to_owned()?;
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    Ok(UnixStream::from(socket))
}

/// Places in [`Holder::streams`].
const STDOUT: usize = 0;
const STDERR: usize = 1;

/// One stream of output.
#[derive(Debug)]
struct Stream {
    name: &'static str,
    pipe: Option<PipeReader>,
    splitter: Splitter,
}

#[derive(Debug)]
struct Holder {
    folder: Folder,
    state: State,
    pidfd: OwnedFd,
    streams: [Stream; 2],
    read_rate: ReadRate,
    tail: Tail,
    keep: Keep,
    exit_file: Reserved,
    /// Buffers for reading and writing, kept for their space.
    read: Vec<u8>,
    lines: Vec<u8>,
    /// Removed when the instance has ended.
    group: Option<Group>,
    _lock: File,
}

impl Holder {
    /// Everything up to a running program, or nothing.
    fn begin(order: &Order) -> Result<Holder, WorldError> {
        let folder = Folder::at(order.folder.clone());
        let cannot = |what: &str, source: &io::Error| {
            io_error(format!("cannot start {}: cannot {what}", order.instance), source)
        };
        // In a session of its own no terminal's Ctrl-C or hang-up reaches it.
        rustix::process::setsid().map_err(|source| cannot("begin a session", &source.into()))?;
        let _ = std::env::set_current_dir("/");
        let lock = take_lock(order, &folder)?;
        let own = crate::proc::own().map_err(|source| cannot("read its own process", &source))?;
        for path in [folder.exit_file(), folder.stop_file(), folder.swept_file()] {
            crate::durable::remove(&path).map_err(|source| cannot(&format!("remove {}", path.display()), &source))?;
        }
        let exit_file = Reserved::new(&folder.exit_file(), EXIT_BYTES_RESERVED)
            .map_err(|source| cannot(&format!("write to {}", folder.path().display()), &source))?;
        rustix::process::set_child_subreaper(Some(crate::signal::pid(own.pid)))
            .map_err(|source| cannot("take on orphans", &source.into()))?;

        let (process, pidfd, pipes, Limited { group, problem, .. }) = start(order, own)?;
        let state = State {
            incarnation: order.incarnation,
            process,
            shim: own,
            boot: crate::proc::boot().unwrap_or_default().to_owned(),
        };
        let path = folder.state_file();
        if let Err(source) = crate::durable::write_json(&path, &state) {
            end_group(process);
            end_children();
            return Err(cannot(&format!("write {}", path.display()), &source));
        }
        let [stdout, stderr] = pipes;
        let secrets: Vec<Secret> = order.secrets.iter().map(Secret::new).collect();
        let mask = (!secrets.is_empty()).then(|| Arc::new(Mask::new(&secrets)));
        let stream = |name, pipe| Stream { name, pipe: Some(pipe), splitter: Splitter::masking(mask.clone()) };
        let mut holder = Holder {
            state,
            pidfd,
            streams: [stream("stdout", stdout), stream("stderr", stderr)],
            read_rate: ReadRate::new(Instant::now()),
            tail: Tail::default(),
            keep: Keep::open(&folder.logs(), order.process.logs),
            exit_file,
            read: vec![0; READ_BYTES],
            lines: Vec::new(),
            folder,
            group,
            _lock: lock,
        };
        // One note for the start and one for the exit: `regrow deploy` counts them to know that it has all output.
        let problem = problem.map(|problem| format!("; {problem}")).unwrap_or_default();
        let start = format!("{} incarnation {} started as pid {}", order.instance, order.incarnation, process.pid);
        holder.note(&format!("{start}{problem}"));
        Ok(holder)
    }

    fn stay(mut self) {
        let mut status = None;
        let mut reaped_at = Instant::now();
        while status.is_none() && !self.wait(REAP_EVERY) {
            if reaped_at.elapsed() >= REAP_EVERY {
                status = reap(Some(self.state.process)).leader;
                reaped_at = Instant::now();
            }
        }
        let at = now();
        let polite = self.is_polite();
        if !polite {
            // Its process is a zombie until it is asked for, so the group's id is still its own.
            end_group(self.state.process);
        }
        // Its last words go with the note of its end; the rest of its output can wait for that.
        self.drain(STDERR);
        let status = status.or_else(|| reap(Some(self.state.process)).leader);
        let code = status.and_then(WaitStatus::exit_status);
        let signal = status.and_then(WaitStatus::terminating_signal);
        let was_killed = signal == Some(Signal::KILL.as_raw()) || code == Some(crate::supervisor::KILLED.into());
        let lacked_memory = was_killed && self.group.as_ref().is_some_and(Group::ran_out_of_memory);
        let reason = lacked_memory.then_some(ExitReason::OutOfMemory);
        let exit = Exit { code, signal, at, reason, tail: self.tail.text() };
        let ended = Ended { incarnation: self.state.incarnation, exit };
        if let Err(source) = self.exit_file.write(&ended) {
            self.note(&format!("cannot note its end: {source}"));
        }
        self.drain(STDOUT);
        if polite {
            self.wait_for_leftovers();
        }
        end_group_if_there(self.state.process);
        let swept = end_children();
        self.drain(STDOUT);
        self.drain(STDERR);
        self.note(&format!("pid {} {}", self.state.process.pid, ended.exit));
        if swept {
            // Without it the agent looks for leftovers itself. It is of no use after a power cut, so it need not be durable.
            let _ = std::fs::write(self.folder.swept_file(), self.state.incarnation.to_string());
        }
    }

    /// Waits for output for at most `timeout` and takes it; `true` when the process has ended, and then nothing is
    /// taken.
    fn wait(&mut self, timeout: Duration) -> bool {
        let timeout = Timespec::try_from(timeout).unwrap_or(Timespec { tv_sec: 1, tv_nsec: 0 });
        let mut fds = vec![PollFd::new(&self.pidfd, PollFlags::IN)];
        let open: Vec<usize> = (0..self.streams.len()).filter(|index| self.streams[*index].pipe.is_some()).collect();
        fds.extend(
            open.iter()
                .filter_map(|index| self.streams[*index].pipe.as_ref())
                .map(|pipe| PollFd::from_borrowed_fd(pipe.as_fd(), PollFlags::IN)),
        );
        if poll(&mut fds, Some(&timeout)).is_err() {
            return false;
        }
        let ready: Vec<bool> = fds.iter().map(|fd| !fd.revents().is_empty()).collect();
        drop(fds);
        if ready[0] {
            return true;
        }
        for (index, ready) in open.into_iter().zip(&ready[1..]) {
            if *ready {
                let bytes = self.take(index);
                self.read_rate.note(index, bytes, Instant::now());
            }
        }
        if let Some(index) = self.read_rate.stream_to_pause().filter(|_| ready.contains(&true)) {
            self.pause(index);
        }
        false
    }

    /// Lets the lines of one stream gather. Output on the other one or the end of the process cuts that short, and then the
    /// gathered lines are taken first: they were written before the error or the exit.
    fn pause(&mut self, index: usize) {
        let other = self.streams[if index == STDOUT { STDERR } else { STDOUT }].pipe.as_ref();
        let mut fds = vec![PollFd::new(&self.pidfd, PollFlags::IN)];
        fds.extend(other.map(|pipe| PollFd::from_borrowed_fd(pipe.as_fd(), PollFlags::IN)));
        let woken = poll(&mut fds, Some(&Timespec::try_from(read_rate::PAUSE).unwrap_or_default()));
        drop(fds);
        if woken.is_ok_and(|count| count > 0) {
            self.take(index);
        }
    }

    /// One read of one stream; how many bytes came.
    fn take(&mut self, index: usize) -> usize {
        let stream = &mut self.streams[index];
        let Some(pipe) = &mut stream.pipe else { return 0 };
        let count = match pipe.read(&mut self.read) {
            Ok(count) => count,
            Err(source) if matches!(source.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => return 0,
            Err(_) => 0,
        };
        let ts = timestamp();
        self.lines.clear();
        let (lines, tail, name) = (&mut self.lines, &mut self.tail, stream.name);
        let keep = |text: &[u8], more: bool| {
            line::write(lines, &ts, name, text, more);
            if name == "stderr" {
                tail.add(text, limits::OUTPUT_BYTES_MAX);
            }
        };
        if count == 0 {
            stream.pipe = None;
            stream.splitter.end(keep);
        } else {
            stream.splitter.add(&self.read[..count], keep);
        }
        if !self.lines.is_empty() {
            self.keep.write(&self.lines, note);
        }
        count
    }

    /// Takes what is in a pipe now.
    fn drain(&mut self, index: usize) {
        let mut left = DRAIN_BYTES_MAX;
        while left > 0 {
            match self.take(index) {
                0 => break,
                count => left = left.saturating_sub(count),
            }
        }
    }

    /// Whether a stop is under way, and its grace not over. The agent takes the file away when it is.
    fn is_polite(&self) -> bool {
        self.folder.is_polite(self.state.incarnation)
    }

    /// Leaves what outlived the process in peace for the grace, as long as there is any.
    fn wait_for_leftovers(&mut self) {
        while self.is_polite() && !reap(Some(self.state.process)).none_left {
            (0..self.streams.len()).for_each(|index| self.drain(index));
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// A line of our own between those of the instance.
    fn note(&mut self, text: &str) {
        self.keep.write(&note(text), note);
    }
}

/// A line of our own in an instance's output.
pub(crate) fn note(text: &str) -> Vec<u8> {
    let mut line = Vec::new();
    line::write(&mut line, &timestamp(), "regrow", text.as_bytes(), false);
    line
}

fn timestamp() -> String {
    format!("{:.3}", jiff::Timestamp::now())
}

fn take_lock(order: &Order, folder: &Folder) -> Result<File, WorldError> {
    let path = folder.lock();
    let lock = std::fs::create_dir_all(folder.path())
        .and_then(|()| File::options().write(true).create(true).truncate(false).open(&path))
        .map_err(|source| {
            io_error(format!("cannot start {}: cannot open {}", order.instance, path.display()), &source)
        })?;
    let deadline = Instant::now() + LOCK_WAIT_MAX;
    loop {
        match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(lock),
            Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < deadline => std::thread::sleep(LOOK_EVERY),
            Err(source) => {
                let text = format!(
                    "cannot start {}: another shim holds {} ({source}): stop what runs in the slot first",
                    order.instance,
                    path.display()
                );
                return Err(error(WorldErrorKind::Refused, text));
            }
        }
    }
}

/// Starts the launcher and waits until it has become the program.
fn start(order: &Order, own: ProcessId) -> Result<(ProcessId, OwnedFd, [PipeReader; 2], Limited), WorldError> {
    let cannot = |source: io::Error| io_error(format!("cannot start {}: no process for it", order.instance), &source);
    let pipe = || {
        let (reader, writer) = io::pipe()?;
        rustix::fs::fcntl_setfl(&reader, OFlags::NONBLOCK)?;
        Ok((reader, writer))
    };
    let (stdout, stdout_end) = pipe().map_err(cannot)?;
    let (stderr, stderr_end) = pipe().map_err(cannot)?;
    let (mut ours, theirs) = UnixStream::pair().map_err(cannot)?;
    // By this path it is the same program even when the file has been replaced meanwhile.
    let mut command = Command::new("/proc/self/exe");
    command.args(&order.leading).arg(super::LAUNCH).arg(order.instance.to_string());
    command.stdin(Stdio::from(OwnedFd::from(theirs))).stdout(stdout_end).stderr(stderr_end).process_group(0);
    let child = command.spawn().map_err(cannot)?;
    // Else its copies of the pipes' ends would keep them open for ever.
    drop(command);

    // It waits for its order meanwhile.
    let limited = cgroup::limit(&format!("{}-{}", order.instance, own.pid), child.id(), &order.process);
    let process = Process { limits: limited.rest.clone(), ..order.process.clone() };
    let launch = Launch { instance: order.instance.clone(), shim: own.pid, process };
    let mut refusal = Vec::new();
    let _ = serde_json::to_vec(&launch)
        .map_err(io::Error::from)
        .and_then(|text| ours.write_all(&text))
        .and_then(|()| ours.shutdown(std::net::Shutdown::Write))
        .and_then(|()| ours.read_to_end(&mut refusal));
    let stat = crate::proc::stat(child.id()).ok().flatten();
    let pidfd = rustix::process::pidfd_open(crate::signal::pid(child.id()), PidfdFlags::empty());
    match (serde_json::from_slice::<WorldError>(&refusal), stat, pidfd) {
        (Err(_), Some(stat), Ok(pidfd)) => Ok((stat.id, pidfd, [stdout, stderr], limited)),
        (refused, ..) => {
            end_children();
            let lost =
                || error(WorldErrorKind::Other, format!("cannot start {}: its launcher was lost", order.instance));
            Err(refused.unwrap_or_else(|_| lost()))
        }
    }
}

/// Kills the group of a process that has not been asked for yet.
fn end_group(process: ProcessId) {
    let _ = rustix::process::kill_process_group(crate::signal::pid(process.pid), Signal::KILL);
}

/// Kills what is left of the group, when a child of ours is still in it: its id is then not anybody else's.
fn end_group_if_there(process: ProcessId) {
    if !reap(None).none_left {
        end_group(process);
    }
}

/// Kills children until none is left: orphans become children, so these are all that the instance began. Gives whether
/// none is left.
fn end_children() -> bool {
    let deadline = Instant::now() + LEFTOVERS_WAIT_MAX;
    while !reap(None).none_left {
        if Instant::now() >= deadline {
            return false;
        }
        for child in crate::proc::children().unwrap_or_default() {
            let _ = rustix::process::kill_process(crate::signal::pid(child), Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    true
}

/// The result of reaping child processes.
#[derive(Debug, Default)]
struct Reaped {
    leader: Option<WaitStatus>,
    none_left: bool,
}

/// Reaps all children that have ended.
fn reap(leader: Option<ProcessId>) -> Reaped {
    let leader: Option<Pid> = leader.map(|leader| crate::signal::pid(leader.pid));
    let mut reaped = Reaped::default();
    loop {
        match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if Some(pid) == leader => reaped.leader = Some(status),
            Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
            Ok(None) => return reaped,
            Err(_) => {
                reaped.none_left = true;
                return reaped;
            }
        }
    }
}
