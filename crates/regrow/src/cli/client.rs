//! The client's version, hints and hidden commands. This module replaces `full`.

use super::finish;
use regrow_client::target::Target;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tokio::runtime::Runtime;

pub(super) const VERSION: &str = concat!(env!("REGROW_VERSION"), " client");
pub(super) const NOTE: Option<&str> =
    Some("This is the client. For the agent and the toolboxes, run `regrow` on a node.");
pub(super) const UNREACHABLE_HINT: Option<&str> =
    Some("this client runs no agent: `regrow context ls` lists your clusters, and `regrow cluster create` makes one");

#[derive(clap::Subcommand)]
pub(super) enum Command {
    #[command(subcommand, hide = true)]
    Cache(Cache),
}

#[derive(clap::Subcommand)]
pub(super) enum Cache {
    /// Remove the temporary folder of a deploy when that has ended
    Clean {
        #[arg(long)]
        after: PathBuf,
    },
}

impl Command {
    pub(super) fn run(self, _: &Runtime, _: &Target) -> ExitCode {
        let Command::Cache(Cache::Clean { after }) = self;
        finish(regrow_build::clean_after(&after, None).map_err(Into::into))
    }
}

pub(super) fn arguments() -> Vec<OsString> {
    std::env::args_os().collect()
}

/// The usual help of `--data` names commands that the client lacks.
pub(super) fn adjust_help(command: clap::Command) -> clap::Command {
    command.mut_arg("data", |flag| flag.help("The data folder of an agent on this machine"))
}

/// Whether an agent on this machine uses a data folder.
pub(super) fn is_in_use(_: &Path) -> bool {
    false
}
