//! The flags and the handling of failures that `node add` and `node upgrade` share.

use crate::client::package::Packages;
use crate::client::remote::{AT_ONCE, RemoteMachine};
use clap::Args;
use futures_util::StreamExt;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Code, Failure, old, say};
use regrow_client::ssh::Ssh;
use regrow_control::status::Status;
use regrow_text::counted;
use rustix::termios;
use std::path::PathBuf;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Args)]
pub(super) struct MachineFlags {
    /// Install this .deb, .rpm, .tar.gz or program. Default: the running program
    #[arg(long, value_name = "FILE")]
    package: Option<PathBuf>,
    /// URL or folder of this version's release, for other architectures, etcd and HAProxy. Default: where Regrow was installed from
    #[arg(long, env = "REGROW_RELEASE", value_name = "PLACE", hide_env_values = true)]
    release: Option<String>,
    /// Check the machines and print the plan, without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask on a terminal
    #[arg(long, short)]
    yes: bool,
    /// Accept and save the ssh key of an unknown host. A changed key is always refused
    #[arg(long)]
    accept_new: bool,
    /// Private key for ssh
    #[arg(long, short, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Jump hosts, as for `ssh -J`
    #[arg(long, short = 'J', value_name = "HOSTS")]
    jump: Option<String>,
    /// Configuration file for ssh, instead of your own
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
    /// Option for ssh, as for `ssh -o`; can be repeated
    #[arg(long, short, value_name = "OPTION")]
    option: Vec<String>,
}

/// A tag lacks its name or its `=`.
#[derive(Debug, thiserror::Error)]
#[error("write it as NAME=VALUE")]
pub(super) struct TagError;

impl MachineFlags {
    pub(super) fn packages(&self) -> Result<Packages, Failure> {
        Packages::open(self.package.as_deref(), self.release.as_deref())
    }

    /// Logs in to all machines and inspects them. The flags for ssh replace those that a login was saved with.
    pub(super) async fn open(&self, logins: &[Ssh]) -> Vec<Result<RemoteMachine, Failure>> {
        say(format!("Checking {}", counted(logins.len(), "machine")));
        self.open_quietly(logins).await
    }

    pub(super) async fn open_quietly(&self, logins: &[Ssh]) -> Vec<Result<RemoteMachine, Failure>> {
        let given = self.ssh_arguments();
        let open = |login: &Ssh| {
            let arguments = if given.is_empty() { &login.arguments } else { &given }.clone();
            RemoteMachine::open(Ssh { arguments, ..login.clone() }, self.accept_new)
        };
        futures_util::stream::iter(logins).map(open).buffered(AT_ONCE).collect().await
    }

    /// Whether the user agrees to the plan, by `--yes` or by the answer to [`MachineFlags::confirm`].
    pub(super) fn has_consent(&self) -> bool {
        self.yes || can_ask()
    }

    pub(super) async fn confirm(&self) -> Result<(), Failure> {
        if self.yes || !can_ask() {
            return Ok(());
        }
        tokio::task::spawn_blocking(|| confirm("Go ahead?")).await.map_err(Failure::failed)?
    }

    /// The same for a change that a script must not make by accident.
    pub(super) async fn confirm_explicitly(&self) -> Result<(), Failure> {
        if !self.yes && !can_ask() {
            return Err(Failure::new(Code::Refused, "there is no terminal to confirm the plan: add --yes"));
        }
        self.confirm().await
    }

    /// With absolute paths, because a context keeps them.
    fn ssh_arguments(&self) -> Vec<String> {
        let absolute = |path: &Option<PathBuf>| Some(std::path::absolute(path.as_ref()?).ok()?.display().to_string());
        let flags = [("-i", absolute(&self.identity)), ("-J", self.jump.clone()), ("-F", absolute(&self.ssh_config))];
        let flags = flags.into_iter().chain(self.option.iter().map(|option| ("-o", Some(option.clone()))));
        flags.filter_map(|(flag, value)| Some([flag.to_owned(), value?])).flatten().collect()
    }
}

/// Runs a command until Ctrl-C or SIGTERM. Dropping it closes its ssh connections.
pub(super) async fn interruptible(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let listen = |kind| signal(kind).map_err(Failure::failed);
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    let terminal = termios::tcgetattr(std::io::stdin()).ok();
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        result = command => return result,
    }
    // A question for a password has turned the echo off.
    if let Some(before) = terminal {
        let _ = termios::tcsetattr(std::io::stdin(), termios::OptionalActions::Now, &before);
    }
    Err(Failure::failed("interrupted: run the same command again to continue"))
}

/// The failure with the name of its machine in front.
pub(super) fn named(machine: impl std::fmt::Display, failure: Failure) -> Failure {
    Failure::new(failure.code, format!("{machine}: {failure}"))
}

/// One failure for several, with the exit code of the first.
pub(super) fn combined(summary: &str, failures: &[Failure]) -> Result<(), Failure> {
    let Some(first) = failures.first() else { return Ok(()) };
    let lines: String = failures.iter().map(|failure| format!("\n{failure}").replace('\n', "\n  ")).collect();
    Err(Failure::new(first.code, format!("{summary}{lines}")))
}

pub(super) fn parse_tag(text: &str) -> Result<String, TagError> {
    match text.split_once('=') {
        Some((name, _)) if !name.is_empty() => Ok(text.to_owned()),
        Some(_) | None => Err(TagError),
    }
}

/// Refuses a status that may lack nodes.
pub(super) fn whole_and_current(status: Status) -> Result<Status, Failure> {
    match &status.store_outage {
        Some(outage) => Err(old(&outage.reason)),
        None if status.partial => {
            Err(Failure::new(Code::Refused, "this is a worker: add --token-file, or use a control node"))
        }
        None => Ok(status),
    }
}
