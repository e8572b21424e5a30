mod terminal;

use crate::frame::SHELLS;
use crate::frame::{self, DATA_BYTES_MAX, Frame, Frames, Message, Start, WINDOW_BYTES};
use clap::Args;
use regrow_app_planner::{AppError, DeployDetails};
use regrow_client::exit::{Failure, plain, say};
use regrow_client::target::Target;
use regrow_model::terminal::Control;
use regrow_model::{InstanceId, Kind, Name};
use regrow_scheduler::group::one_off::Request;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;
use terminal::RawMode;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc};

/// The exit code when Regrow itself fails, as with ssh. All others belong to the command.
const OWN_FAILURE: u8 = 255;

/// As a program that SIGPIPE has ended.
const BROKEN_PIPE: u8 = 141;

/// Open a terminal, or run a command, in the environment of a group
///
/// It gets the group's files or a new container of its image, and its variables, secrets
/// and user. It gets no requests, and is killed when this command ends.
/// The exit code is that of COMMAND, or 255 if Regrow refuses or loses it.
///
/// Examples:
///   regrow shell
///   regrow shell web -- python manage.py createsuperuser
///   regrow shell db -- pg_dump shop >shop.sql
///   regrow shell --in web-1 -- ps
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Shell {
    /// The group. Default: the app's `web`, or its only group
    group: Option<Name>,
    /// Run inside this instance's container; for processes, on its node with its variables
    #[arg(long = "in", value_name = "INSTANCE")]
    instance: Option<InstanceId>,
    /// Set a variable; NAME alone passes on your own, and keeps it out of process lists. Can be repeated
    #[arg(long, short, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// The working directory, relative to the group's
    #[arg(long, short, value_name = "DIR")]
    workdir: Option<String>,
    /// Use pipes, even if input and output are a terminal
    #[arg(long, short = 'T')]
    no_tty: bool,
    /// Hide the group's secrets in the output, which must be text. Implies --no-tty
    #[arg(long)]
    mask: bool,
    /// Program and arguments. Default: bash, or else sh
    #[arg(last = true)]
    command: Vec<String>,
}

impl Shell {
    /// Runs the command, and exits with its code.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let (group, start) = self.start()?;
        let code = attach(target, &group, start).await.unwrap_or_else(|failure| {
            say(format!("regrow: {failure}"));
            OWN_FAILURE
        });
        std::process::exit(code.into())
    }

    /// Whether its arguments name no group.
    pub fn needs_app(&self) -> bool {
        self.group.is_none() && self.instance.is_none()
    }

    /// Reads the names as those of an app. A group outside the app is refused.
    pub fn limit_to(&mut self, app: &DeployDetails) -> Result<(), Failure> {
        let groups: Vec<&Name> =
            app.objects.iter().filter(|object| object.kind == Kind::Group).map(|object| &object.name).collect();
        if self.needs_app() {
            let own = Vec::from_iter(groups.iter().copied().filter(|group| !app.is_managed(group)));
            let only = own.first().copied().filter(|_| own.len() == 1);
            self.group = app.find(Kind::Group, "web").or(only).cloned();
        }
        for group in self.group.iter_mut().chain(self.instance.as_mut().map(|id| &mut id.group)) {
            let Some(full) = app.find(Kind::Group, group.as_str()) else {
                let known = groups.iter().map(|name| app.prefix().short(name).to_owned()).collect();
                let error = AppError::NoGroup { app: app.status.shown_name().clone(), name: group.clone(), known };
                return Err(Failure::usage(error));
            };
            *group = full.clone();
        }
        Ok(())
    }

    fn start(self) -> Result<(Name, Start), Failure> {
        let group = match (self.group, &self.instance) {
            (Some(group), Some(id)) if id.group != group => {
                return Err(Failure::usage(format!("{id} is not an instance of the group {group}")));
            }
            (_, Some(id)) => id.group.clone(),
            (group, None) => group.ok_or_else(|| Failure::usage("name a group"))?,
        };
        let terminal = terminal::size().filter(|_| !self.no_tty && !self.mask);
        let mut environment = BTreeMap::new();
        environment.extend(terminal.and_then(|_| terminal_variable()));
        for word in &self.env {
            let own = || std::env::var(word).map_err(|_| Failure::usage(format!("--env {word}: it is not set here")));
            match word.split_once('=') {
                Some((name, value)) => environment.insert(name.to_owned(), value.to_owned()),
                None => environment.insert(word.clone(), own()?),
            };
        }
        let slot = self.instance.map(|id| id.slot);
        let request = Request { command: self.command, slot, directory: self.workdir, environment };
        Ok((group, Start { request, terminal, mask: self.mask, node: None }))
    }
}

/// Runs a command of another feature with this program's standard streams, and returns its exit code.
/// `is_interactive`: it gets a terminal if there is one.
pub async fn run_in(target: &Target, group: &Name, mut request: Request, is_interactive: bool) -> Result<u8, Failure> {
    let terminal = terminal::size().filter(|_| is_interactive);
    request.environment.extend(terminal.and_then(|_| terminal_variable()));
    attach(target, group, Start { request, terminal, mask: false, node: None }).await
}

fn terminal_variable() -> Option<(String, String)> {
    Some(("TERM".to_owned(), std::env::var("TERM").ok()?))
}

async fn attach(target: &Target, group: &Name, start: Start) -> Result<u8, Failure> {
    let ((to, body), has_terminal) = (frame::body(), start.terminal.is_some());
    let _ = to.send(Frame::Message(Message::Start(Box::new(start)))).await;
    let frames = Frames::new(target.client()?.converse(&format!("{SHELLS}/{group}"), body).await?);

    // Only now: ssh may have asked for a password, and Ctrl-C must end the wait for an agent.
    let cannot = |error| Failure::failed(format!("cannot set up the terminal: {error}"));
    let controls = forward_signals(has_terminal, to.clone()).map_err(cannot)?;
    let _raw = has_terminal.then(RawMode::enter).transpose().map_err(cannot)?;
    let window = Arc::new(Semaphore::new(WINDOW_BYTES));
    let (runtime, credit) = (tokio::runtime::Handle::current(), window.clone());
    std::thread::spawn(move || runtime.block_on(forward_input(&credit, &to)));
    tokio::spawn(controls);
    show(frames, &window).await
}

/// Blocks on the output, which holds up the command.
async fn show(mut frames: Frames, window: &Semaphore) -> Result<u8, Failure> {
    let lost =
        |why: &dyn std::fmt::Display| Failure::failed(format!("lost the command, which may not have finished: {why}"));
    loop {
        let written = match frames.next().await.map_err(|error| lost(&error))? {
            Frame::Data(bytes) => io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()),
            Frame::Stderr(bytes) => io::stderr().write_all(&bytes),
            Frame::Message(Message::Read(count)) => {
                window.add_permits(count.min(WINDOW_BYTES));
                continue;
            }
            Frame::Message(Message::Exited(code)) => return Ok(code),
            Frame::Message(Message::Failed(why)) => return Err(lost(&plain(&why))),
            Frame::Message(Message::Ping | Message::Start(_) | Message::Control(_) | Message::EndOfInput) => continue,
        };
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(BROKEN_PIPE),
            written => written.map_err(|error| Failure::failed(format!("cannot write the output: {error}")))?,
        }
    }
}

/// Blocks on the input.
async fn forward_input(window: &Semaphore, to: &mpsc::Sender<Frame>) -> Option<()> {
    let mut buffer = vec![0; DATA_BYTES_MAX];
    loop {
        match io::stdin().read(&mut buffer) {
            Ok(0) => return to.send(Frame::Message(Message::EndOfInput)).await.ok(),
            Ok(count) => {
                window.acquire_many(count as u32).await.ok()?.forget();
                to.send(Frame::Data(buffer[..count].to_vec().into())).await.ok()?;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // The command must not take a part of its input for all of it.
            Err(error) => {
                say(format!("regrow: cannot read the input: {error}"));
                std::process::exit(OWN_FAILURE.into());
            }
        }
    }
}

/// A second Ctrl-C ends this program, and so kills a command that ignores the first.
fn forward_signals(has_terminal: bool, to: mpsc::Sender<Frame>) -> io::Result<impl Future<Output = ()>> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let (mut resize, mut was_interrupted) = (signal(SignalKind::window_change())?, false);
    Ok(async move {
        loop {
            let control = tokio::select! {
                _ = interrupt.recv() => Some(Control::Interrupt),
                _ = terminate.recv() => Some(Control::Terminate),
                _ = resize.recv(), if has_terminal => terminal::size().map(Control::Resize),
            };
            if control == Some(Control::Interrupt) && !has_terminal && std::mem::replace(&mut was_interrupted, true) {
                std::process::exit(130);
            }
            if let Some(control) = control {
                let _ = to.send(Frame::Message(Message::Control(control))).await;
            }
        }
    })
}
