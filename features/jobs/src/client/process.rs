//! A program under a supervisor, from its beginning to its end.

use super::limits::{DRAIN_WAIT_MAX, HELD_MAX, LINE_BYTES_MAX, READ_BYTES, WHY_BYTES_MAX};
use super::sink::{Lines, Sink};
use regrow_control::job::policy::Halt;
use regrow_model::run::{Line, Stream};
use regrow_node::supervisor;
use std::collections::BTreeMap;
use std::io::BufRead;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::watch;

/// A program to be run.
pub(super) struct Program<'a> {
    /// Program and arguments.
    pub(super) command: Vec<String>,
    /// Working directory.
    pub(super) directory: &'a Path,
    /// All of its environment.
    pub(super) environment: BTreeMap<String, String>,
    /// Most memory of each of its processes, MiB.
    pub(super) memory_mib: u32,
    /// Time between SIGTERM and SIGKILL.
    pub(super) grace: Duration,
}

/// The conditions that stop a run early.
#[derive(Clone)]
pub(super) struct StopConditions {
    /// Why it is to end.
    pub(super) halt: watch::Receiver<Halt>,
    /// When the worker's last good beat began.
    pub(super) beat: watch::Receiver<Instant>,
    /// When it has taken too long.
    pub(super) until: tokio::time::Instant,
}

/// How a program ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// By itself, with this code; 128 and the signal's number when a signal ended it.
    Exited {
        /// The code.
        code: i32,
        /// The last line of its standard error.
        said: String,
    },
    /// Somebody asked for it.
    Cancelled(String),
    /// It took too long.
    TimedOut,
    /// The worker has no right to it any more.
    Lost,
    /// It could not be begun.
    Refused(String),
    /// Somebody killed its supervisor.
    SupervisorKilled,
}

/// The callbacks for a program's output.
pub(super) struct OutputHandlers<'a> {
    /// Converts a line of its standard output into the line to report, with secrets not yet masked.
    pub(super) out: &'a mut (dyn FnMut(&str) -> Option<Line> + Send),
    /// Receives the lines of its standard error, which are reported in any case.
    pub(super) err: &'a mut (dyn FnMut(&str) + Send),
}

impl<'a> OutputHandlers<'a> {
    pub(super) fn new(
        out: &'a mut (dyn FnMut(&str) -> Option<Line> + Send),
        err: &'a mut (dyn FnMut(&str) + Send),
    ) -> OutputHandlers<'a> {
        OutputHandlers { out, err }
    }
}

/// Runs a program to its end; when this returns, nothing that it started is left.
pub(super) async fn run(
    own: &Path,
    program: Program<'_>,
    mut reins: StopConditions,
    sink: &Sink,
    heard: OutputHandlers<'_>,
) -> Ended {
    let mut command = Command::new(own);
    command.args(["supervisor", supervisor::HOLD]).arg(program.memory_mib.to_string()).args(&program.command);
    command.current_dir(program.directory).env_clear().envs(&program.environment);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(_) if !program.directory.is_dir() => {
            return Ended::Refused(format!("its folder {} does not exist here", program.directory.display()));
        }
        Err(source) => return Ended::Refused(format!("cannot start its supervisor: {source}")),
    };
    if let Some(pid) = child.id() {
        regrow_node::open_files::restore(pid);
    }
    let mut out = Reader::new(child.stdout.take());
    let mut err = Reader::new(child.stderr.take());
    // The last two lines: a secret may go over both.
    let mut said = [String::new(), String::new()];
    let mut rein = Rein { stdin: child.stdin.take(), beat: reins.beat.clone() };
    let ended = {
        let mut keep = |line: &str| {
            if !line.trim().is_empty() {
                said.swap(0, 1);
                line.trim().clone_into(&mut said[1]);
            }
            (heard.err)(line);
            Some(sink.as_written(Stream::Stderr, line))
        };
        let (over, is_over) = watch::channel(false);
        let outputs = async {
            tokio::join!(out.drain(sink, heard.out, is_over.clone()), err.drain(sink, &mut keep, is_over.clone()))
        };
        let mut outputs = std::pin::pin!(outputs);
        let mut drained = false;
        let control = control(&mut child, &mut rein, &mut reins, program.grace);
        let mut control = std::pin::pin!(control);
        let ended = loop {
            tokio::select! {
                ended = &mut control => break ended,
                _ = &mut outputs, if !drained => drained = true,
            }
        };
        over.send_replace(true);
        if !drained {
            // All that was written is taken, however slowly; of a lost run nobody wants it.
            let most = if ended == Ended::Lost { DRAIN_WAIT_MAX } else { super::limits::FOR_EVER };
            let _ = tokio::time::timeout(most, &mut outputs).await;
        }
        ended
    };
    match ended {
        Ended::Exited { code, .. } => {
            let said = sink.masked(said.join("\n"));
            let last = said.rsplit('\n').next().unwrap_or_default();
            Ended::Exited { code, said: regrow_text::truncated(last, WHY_BYTES_MAX) }
        }
        other => other,
    }
}

/// Waits for the end, and brings it about when it is asked for.
async fn control(child: &mut Child, rein: &mut Rein, reins: &mut StopConditions, grace: Duration) -> Ended {
    rein.tell_beat().await;
    let mut asked: Option<Ended> = None;
    let mut patience = std::pin::pin!(tokio::time::sleep_until(reins.until));
    loop {
        tokio::select! {
            status = child.wait() => {
                let code = status.ok().and_then(|status| status.code());
                return match (asked, code) {
                    (Some(asked), _) => asked,
                    // The supervisor itself kills only when the worker had no right any more.
                    (None, Some(code)) if code != i32::from(supervisor::KILLED) => Ended::Exited { code, said: String::new() },
                    (None, Some(code)) if !reins.is_lost() => Ended::Exited { code, said: String::new() },
                    (None, Some(_)) => Ended::Lost,
                    (None, None) => Ended::SupervisorKilled,
                };
            }
            () = rein.beat() => rein.tell_beat().await,
            halt = reins.changed() => match halt {
                Halt::No => {}
                Halt::Lost => {
                    asked = Some(Ended::Lost);
                    rein.say("kill\n").await;
                }
                Halt::Cancelled(by) if asked.is_none() => {
                    asked = Some(Ended::Cancelled(by));
                    rein.say("term\n").await;
                    patience.as_mut().reset(tokio::time::Instant::now() + grace);
                }
                Halt::Cancelled(_) => {}
            },
            () = &mut patience => {
                if asked.is_some() {
                    rein.say("kill\n").await;
                    // Once is enough: the supervisor ends when all is dead.
                    patience.as_mut().reset(tokio::time::Instant::now() + super::limits::FOR_EVER);
                } else {
                    asked = Some(Ended::TimedOut);
                    rein.say("term\n").await;
                    patience.as_mut().reset(tokio::time::Instant::now() + grace);
                }
            }
        }
    }
}

impl StopConditions {
    /// Waits for the next change of the stop reason, forever if there is none.
    async fn changed(&mut self) -> Halt {
        match self.halt.changed().await {
            Ok(()) => self.halt.borrow_and_update().clone(),
            // The sender is gone, so the worker has lost its right to the run.
            Err(_) if *self.halt.borrow() == Halt::No => Halt::Lost,
            Err(_) => std::future::pending().await,
        }
    }

    /// Whether the worker's right has ended, as the supervisor counts it.
    fn is_lost(&self) -> bool {
        *self.halt.borrow() == Halt::Lost || self.beat.borrow().elapsed() >= supervisor::LIFE
    }
}

/// The way to the supervisor.
struct Rein {
    stdin: Option<ChildStdin>,
    beat: watch::Receiver<Instant>,
}

impl Rein {
    async fn beat(&mut self) {
        if self.beat.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Says when the last good beat began: never later than it did.
    async fn tell_beat(&mut self) {
        let now = supervisor::monotonic_millis();
        let ago = self.beat.borrow_and_update().elapsed();
        let at = now.saturating_sub(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX));
        self.say(&format!("beat {at}\n")).await;
    }

    async fn say(&mut self, word: &str) {
        if let Some(stdin) = &mut self.stdin {
            // A supervisor that does not listen has ended, and its end is waited for.
            let _ = stdin.write_all(word.as_bytes()).await;
        }
    }
}

/// One output on its way, in lines.
struct Reader<R> {
    reader: Option<R>,
    line: Vec<u8>,
    lines: Lines,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    fn new(reader: Option<R>) -> Reader<R> {
        Reader { reader, line: Vec::new(), lines: Lines::default() }
    }

    /// Takes all of it, a line at a time; a longer line comes in pieces. Held up while too many lines wait. What a kept
    /// connection holds open, when the program `is_over`, is waited for no longer than [`DRAIN_WAIT_MAX`].
    async fn drain(
        &mut self,
        sink: &Sink,
        tell: &mut (dyn FnMut(&str) -> Option<Line> + Send),
        mut is_over: watch::Receiver<bool>,
    ) {
        let Some(mut reader) = self.reader.take() else { return };
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let silent = async {
                let _ = is_over.wait_for(|is_over| *is_over).await;
                tokio::time::sleep(DRAIN_WAIT_MAX).await;
            };
            let count = tokio::select! {
                biased;
                read = reader.read(&mut buffer) => match read {
                    Ok(count @ 1..) => count,
                    _ => break,
                },
                () = tokio::time::sleep(HELD_MAX), if self.lines.are_held() => {
                    self.lines.hurry(sink).await;
                    continue;
                }
                () = silent => break,
            };
            let mut rest = &buffer[..count];
            while !rest.is_empty() {
                let room = LINE_BYTES_MAX - self.line.len();
                // Reading from memory cannot fail.
                let _ = std::io::Read::take(&mut rest, room as u64).read_until(b'\n', &mut self.line);
                if self.line.ends_with(b"\n") || self.line.len() == LINE_BYTES_MAX {
                    self.tell(sink, tell).await;
                }
            }
            if self.lines.are_late() {
                self.lines.hurry(sink).await;
            }
        }
        if !self.line.is_empty() {
            self.tell(sink, tell).await;
        }
        self.lines.end(sink).await;
    }

    async fn tell(&mut self, sink: &Sink, tell: &mut (dyn FnMut(&str) -> Option<Line> + Send)) {
        let line = tell(String::from_utf8_lossy(&self.line).trim_end_matches(['\n', '\r']));
        self.line.clear();
        if let Some(line) = line {
            self.lines.take(sink, line).await;
        }
    }
}
