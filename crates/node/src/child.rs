//! A program from its start to its end: bounded in time, with its output read as it comes, and nothing left behind.
//!
//! Checks, reloads, event handlers, scripts and git all run this way. They differ only in what they keep of the output.

use crate::pidfd::Pidfd;
use rustix::process::Signal;
use std::io::{self, PipeReader};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;

/// Where programs are looked for when Regrow itself was given no `PATH`.
pub(crate) const PATH_DEFAULT: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// How long output is still read after the program's end, if a process that it has started keeps the pipe open.
const DRAIN_WAIT_MAX: Duration = Duration::from_millis(100);
/// The size of a pipe's buffer: pipe(7).
const READ_BYTES: usize = 64 << 10;

/// The fate of processes that outlive the program that started them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leftovers {
    /// They are killed.
    Kill,
    /// They live on, and their output is discarded.
    Leave,
}

/// One of the two outputs of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Out,
    /// Standard error.
    Err,
}

/// A running program. When this is dropped, it is killed with its process group.
#[derive(Debug)]
pub struct Running {
    /// `None` once it has been waited for: its id can then be another process's.
    child: Option<Child>,
    /// Both outputs if they are merged, else standard output and standard error.
    pipes: Vec<PipeReader>,
}

impl Running {
    /// Starts a program that leads a process group, or makes one itself.
    ///
    /// The caller sets its standard input: piped, if it gets any. `errors`: the stream that its standard error counts as. With
    /// [`Stream::Out`], both keep their order.
    pub fn start(command: &mut Command, errors: Stream) -> io::Result<Running> {
        let (output, stdout) = io::pipe()?;
        let (pipes, stderr) = match errors {
            Stream::Out => (vec![output], stdout.try_clone()?),
            Stream::Err => io::pipe().map(|(errors, stderr)| (vec![output, errors], stderr))?,
        };
        let child = command.stdout(stdout).stderr(stderr).spawn();
        // While the command holds the writing ends, the pipes never close.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let child = child?;
        crate::open_files::restore(child.id());
        Ok(Running { child: Some(child), pipes })
    }

    /// Writes `input`, passes the output to `keep`, and waits for the end. `None`: it was killed after `timeout`.
    ///
    /// An error of `keep` kills it too.
    pub async fn finish(
        mut self,
        input: &[u8],
        timeout: Duration,
        leftovers: Leftovers,
        mut keep: impl FnMut(Stream, &[u8]) -> io::Result<()>,
    ) -> io::Result<Option<ExitStatus>> {
        let child = self.child.as_mut().expect("it has not been waited for");
        let process = Pidfd::of_child(child.id())?;
        let stdin = child.stdin.take().map(|stdin| pipe::Sender::from_owned_fd(stdin.into())).transpose()?;
        // At once, as much as fits: the program may leave its input to a background process, and end.
        let written = stdin.as_ref().and_then(|stdin| rustix::io::write(stdin, input).ok()).unwrap_or(0);
        let mut pipes =
            std::mem::take(&mut self.pipes).into_iter().map(|pipe| pipe::Receiver::from_owned_fd(pipe.into()));
        let mut pipes = [pipes.next().transpose()?, pipes.next().transpose()?];
        let talk = async {
            // It need not read its input.
            let write = async move { stdin?.write_all(&input[written..]).await.ok() };
            tokio::try_join!(async { Ok(write.await) }, read(&mut pipes, &mut keep))
        };
        tokio::select! {
            biased;
            () = process.ended() => {}
            Err(error) = talk => return Err(error),
            () = tokio::time::sleep(timeout) => return Ok(None),
        }
        if leftovers == Leftovers::Kill {
            self.kill();
        }
        let status = self.child.take().map(|mut child| child.wait()).transpose()?;
        tokio::time::timeout(DRAIN_WAIT_MAX, read(&mut pipes, &mut keep)).await.unwrap_or(Ok(()))?;
        for pipe in pipes.into_iter().flatten().filter(|_| leftovers == Leftovers::Leave) {
            // The program itself has done its work, so this is no reason to fail.
            let _ = crate::blocking(move || discard(pipe)).await;
        }
        Ok(status)
    }

    fn kill(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = rustix::process::kill_process_group(crate::signal::pid(child.id()), Signal::KILL);
            // It may not have made its group yet.
            let _ = child.kill();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
        if let Some(mut child) = self.child.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            // Else it would be a zombie for as long as the agent lives.
            runtime.spawn_blocking(move || child.wait());
        }
    }
}

/// How a program has ended, as `exited with code 2`.
pub fn ending(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, signal) => format!("was ended by signal {}", signal.unwrap_or_default()),
    }
}

/// Reads until both pipes are closed. Each becomes `None` at its end.
async fn read(
    [out, err]: &mut [Option<pipe::Receiver>; 2],
    keep: &mut impl FnMut(Stream, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    async fn next(pipe: &mut Option<pipe::Receiver>) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(READ_BYTES);
        if pipe.as_mut()?.read_buf(&mut bytes).await.unwrap_or(0) == 0 {
            *pipe = None;
        }
        Some(bytes)
    }
    loop {
        tokio::select! {
            Some(bytes) = next(out) => keep(Stream::Out, &bytes)?,
            Some(bytes) = next(err) => keep(Stream::Err, &bytes)?,
            else => return Ok(()),
        }
    }
}

/// Without a reader, the next write to the pipe would end the writer by SIGPIPE. The reader is a process, so that it outlives
/// Regrow too; it ends with the last writer.
fn discard(reader: pipe::Receiver) -> io::Result<()> {
    let mut cat = Command::new("cat");
    cat.stdin(reader.into_blocking_fd()?).stdout(Stdio::null()).stderr(Stdio::null());
    let mut cat = cat.current_dir("/").env_clear().env("PATH", PATH_DEFAULT).process_group(0).spawn()?;
    std::thread::Builder::new().spawn(move || cat.wait()).map(drop)
}
