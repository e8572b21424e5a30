//! Commands that run like an instance, for as long as somebody is attached to them.
//!
//! Guarantees: a command is killed, with all that it has started, when its [`RunningCommand`] is dropped. Processes also end with
//! their agent. The next agent removes the containers of one that was killed.

use crate::provider::Providers;
use crate::release::Release;
use crate::sandbox::FirewallLease;
use crate::secrets::{self, MemoryFolder};
use bytes::Bytes;
use nix::sys::signal::Signal;
use regrow_model::Workload;
use regrow_model::observed::WorldError;
use regrow_model::terminal::{Control, TerminalSize};
use regrow_scheduler::group::one_off::OneOff;
use regrow_sys::random::random;
use regrow_text::Secret;
use std::pin::Pin;
use std::sync::LazyLock;
use tokio::io::AsyncWrite;
use tokio::sync::mpsc;

/// The start of the names of their containers, and of the folders with their secrets.
pub(crate) const PREFIX: &str = "regrow-shell-";

/// The start of those of this agent's process.
static OWN_PREFIX: LazyLock<String> = LazyLock::new(|| format!("{PREFIX}{:08x}-", random() as u32));

/// A command that runs.
pub struct RunningCommand {
    /// Its standard input. Shut it down and drop it to end that.
    pub input: Input,
    /// Its output, and last its end. It is held up while this is not read.
    pub output: mpsc::Receiver<Output>,
    /// Dropping this kills it.
    pub controls: mpsc::Sender<Control>,
    /// The values of its secrets.
    pub secrets: Vec<Secret>,
}

/// The standard input of a command.
pub type Input = Pin<Box<dyn AsyncWrite + Send>>;

/// Output of a command, or its exit.
pub enum Output {
    /// Its standard output, or its terminal's.
    Stdout(Bytes),
    /// Its standard error.
    Stderr(Bytes),
    /// Its exit code, which is 128 and the signal's number if one has ended it; or why that is unknown.
    Ended(Result<u8, String>),
}

/// A provider's side of a [`RunningCommand`].
pub(crate) struct Attachment {
    pub(crate) terminal: Option<TerminalSize>,
    pub(crate) output: mpsc::Sender<Output>,
    pub(crate) controls: mpsc::Receiver<Control>,
    pub(crate) name: OneOffName,
}

/// The name of a command. Dropping it removes the files with its secrets, and its rules in the firewall.
pub(crate) struct OneOffName {
    pub(crate) text: String,
    memory: MemoryFolder,
    _firewall: Option<FirewallLease>,
}

/// The signal that a control stands for.
pub(crate) fn signal_of(control: Control) -> Option<Signal> {
    match control {
        Control::Resize(_) => None,
        Control::Interrupt => Some(Signal::SIGINT),
        Control::Terminate => Some(Signal::SIGTERM),
    }
}

impl Drop for OneOffName {
    fn drop(&mut self) {
        self.memory.remove(|name| name == self.text);
    }
}

impl Providers {
    pub(crate) async fn start_one_off(
        &self,
        one_off: OneOff,
        terminal: Option<TerminalSize>,
    ) -> Result<RunningCommand, WorldError> {
        let OneOff { instance, inside, mut workload, .. } = one_off;
        let lease = match inside {
            None => self.links.open_for_command(&instance.group, &mut workload).await?,
            Some(_) => None,
        };
        let name = OneOffName {
            text: format!("{}{:08x}", *OWN_PREFIX, random() as u32),
            memory: self.memory.clone(),
            _firewall: lease,
        };
        let reader = self.secrets.clone();
        let filled = crate::blocking(move || {
            let mut values = secrets::fill_workload(&mut workload, &name.text, &reader, &name.memory)?;
            if let Workload::Docker(container) = &workload {
                let release = container.mounts.iter().find_map(|mount| Release::around(&mount.source));
                values.extend(release.iter().flat_map(Release::decrypted));
            }
            Ok((workload, name, values))
        });
        let (workload, name, secrets) = filled.await.flatten()?;
        let ((output_sender, output), (controls, control_receiver)) = (mpsc::channel(1), mpsc::channel(16));
        let attachment = Attachment { terminal, output: output_sender, controls: control_receiver, name };
        let input = match (&workload, inside) {
            (Workload::Process(process), _) => self.processes.start_one_off(process, attachment)?,
            (Workload::Docker(container), None) => {
                self.containers.start_one_off(&instance, container, attachment).await?
            }
            (Workload::Docker(container), Some(incarnation)) => {
                self.containers.start_inside((&instance, incarnation), container, attachment).await?
            }
        };
        Ok(RunningCommand { input, output, controls, secrets })
    }

    pub(crate) async fn remove_old_one_offs(&self) -> Result<(), WorldError> {
        let is_old = |name: &str| name.starts_with(PREFIX) && !name.starts_with(&*OWN_PREFIX);
        self.memory.remove(is_old);
        self.containers.remove_one_offs(is_old).await
    }
}
