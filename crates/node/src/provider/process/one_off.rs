//! A one-off command as a process, below a shim of its own.

use super::Instances;
use crate::error::io_error;
use crate::one_off::{Attachment, Input, Output, signal_of};
use crate::shim::one_off::{self, KILL_ALL};
use bytes::BytesMut;
use nix::sys::signal::{Signal, kill};
use regrow_model::observed::WorldError;
use regrow_model::process::Process;
use regrow_model::terminal::{Control, TerminalSize};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{InputModes, OptionalActions, Winsize, tcgetattr, tcsetattr, tcsetwinsize};
use std::io;
use std::os::fd::OwnedFd;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

const READ_BYTES: usize = 32 << 10;

/// The agent's ends of a command's standard streams. With a terminal they are all the same.
struct Streams {
    output: Receiver,
    errors: Option<Receiver>,
    terminal: Option<OwnedFd>,
}

impl Instances {
    pub(crate) fn start_one_off(&self, process: &Process, attachment: Attachment) -> Result<Input, WorldError> {
        let start = || {
            let mut command = Command::new(&self.shim.program);
            command.args(&self.shim.arguments).args([one_off::HOLD, &std::process::id().to_string()]);
            command.env_clear().envs(crate::exec::base_environment()).envs(crate::shim::command::variables(process));
            let (input, streams) = match attachment.terminal {
                Some(size) => terminal(&mut command, size)?,
                None => pipes(&mut command)?,
            };
            Ok((command.spawn()?, input, streams))
        };
        let (child, input, streams) = start().map_err(|source| io_error("cannot start the command", &source))?;
        tokio::spawn(attend(child, streams, attachment));
        Ok(Box::pin(input))
    }
}

fn pipes(command: &mut Command) -> io::Result<(Sender, Streams)> {
    let (input, output, errors) = (io::pipe()?, io::pipe()?, io::pipe()?);
    command.stdin(input.0).stdout(output.1).stderr(errors.1);
    let (output, errors) = (Receiver::from_owned_fd(output.0.into())?, Receiver::from_owned_fd(errors.0.into())?);
    Ok((Sender::from_owned_fd(input.1.into())?, Streams { output, errors: Some(errors), terminal: None }))
}

fn terminal(command: &mut Command, size: TerminalSize) -> io::Result<(Sender, Streams)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = pty::openpt(flags)?;
    pty::unlockpt(&master)?;
    resize(&master, size)?;
    let slave = pty::ioctl_tiocgptpeer(&master, flags)?;
    expect_utf8(&slave)?;
    command.stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave);
    rustix::io::ioctl_fionbio(&master, true)?;
    let input = Sender::from_owned_fd_unchecked(master.try_clone()?)?;
    let output = Receiver::from_owned_fd_unchecked(master.try_clone()?)?;
    Ok((input, Streams { output, errors: None, terminal: Some(master) }))
}

/// Otherwise Backspace erases only the last byte of a character.
fn expect_utf8(terminal: &OwnedFd) -> io::Result<()> {
    let mut modes = tcgetattr(terminal)?;
    modes.input_modes |= InputModes::IUTF8;
    Ok(tcsetattr(terminal, OptionalActions::Now, &modes)?)
}

fn resize(terminal: &OwnedFd, TerminalSize { rows, columns }: TerminalSize) -> io::Result<()> {
    Ok(tcsetwinsize(terminal, Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })?)
}

async fn attend(mut shim: Child, streams: Streams, mut attachment: Attachment) {
    let Streams { output, errors, terminal } = streams;
    let obey = async {
        let mut is_attached = true;
        loop {
            let control = tokio::select! {
                status = shim.wait() => return status,
                control = attachment.controls.recv(), if is_attached => control,
            };
            is_attached = control.is_some();
            if let (Some(Control::Resize(size)), Some(terminal)) = (control, &terminal) {
                let _ = resize(terminal, size);
            }
            control.map_or(Some(KILL_ALL), signal_of).into_iter().for_each(|signal| send(&shim, signal));
        }
    };
    let to = &attachment.output;
    let (status, (), ()) = tokio::join!(obey, copy(Some(output), Output::Stdout, to), copy(errors, Output::Stderr, to));
    let code = status
        .map_err(|error| error.to_string())
        .and_then(|status| status.code().map(|code| code as u8).ok_or_else(|| format!("its shim has ended: {status}")));
    drop(attachment.name);
    let _ = to.send(Output::Ended(code)).await;
}

/// A child has its id only until it is reaped, so the signal cannot reach another process.
fn send(shim: &Child, signal: Signal) {
    if let Some(pid) = shim.id() {
        let _ = kill(nix::unistd::Pid::from_raw(pid.cast_signed()), signal);
    }
}

/// A terminal ends with an error.
async fn copy(from: Option<Receiver>, kind: fn(bytes::Bytes) -> Output, to: &mpsc::Sender<Output>) {
    let Some(mut from) = from else { return };
    let mut buffer = BytesMut::with_capacity(READ_BYTES);
    while from.read_buf(&mut buffer).await.is_ok_and(|count| count > 0) {
        if to.send(kind(buffer.split().freeze())).await.is_err() {
            return;
        }
        buffer.reserve(READ_BYTES);
    }
}
