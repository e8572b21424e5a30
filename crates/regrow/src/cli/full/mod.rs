//! The commands that the client lacks: those of the agent and the toolboxes.

mod agent;
mod example;
mod image;
mod import;
mod redis;
mod replica;
mod up;

use super::finish;
use crate::features;
use regrow_client::exit::report;
use regrow_client::target::Target;
use std::ffi::OsString;
use std::process::ExitCode;
use tokio::runtime::Runtime;

pub(super) use regrow_agent::is_in_use;

pub(super) const VERSION: &str = env!("REGROW_VERSION");
/// The end of `regrow --help`, and of the error for an unknown command.
pub(super) const NOTE: Option<&str> = None;
/// The end of the error for an agent that cannot be reached.
pub(super) const UNREACHABLE_HINT: Option<&str> = None;

#[derive(clap::Subcommand)]
pub(super) enum Command {
    Up(up::Up),
    Agent(agent::Agent),
    Image(image::Image),
    Import(import::Import),
    Redis(Box<redis::Redis>),
    Example(example::Example),
    #[command(flatten)]
    Feature(Box<features::Command>),
}

impl Command {
    pub(super) fn run(self, runtime: &Runtime, target: &Target) -> ExitCode {
        match self {
            Command::Up(command) => report(runtime.block_on(command.run(target))),
            Command::Agent(command) => report(runtime.block_on(command.run(target))),
            Command::Redis(command) => runtime.block_on(command.run(target)),
            Command::Image(command) => finish(runtime.block_on(command.run(target))),
            Command::Feature(command) => finish(runtime.block_on(command.run(target))),
            Command::Import(command) => finish(runtime.block_on(command.run(target))),
            Command::Example(command) => finish(command.run()),
        }
    }
}

/// Runs one of the processes that an agent starts, if the command line names one.
///
/// The shim runs beside every instance and the supervisor beside every run of a job. They start before the command
/// line is parsed, because the memory that parsing needs would stay allocated in each of them.
pub(crate) fn run_helper() -> Option<ExitCode> {
    let mut words = std::env::args_os().skip(1);
    Some(match words.next()?.to_str()? {
        "shim" => regrow_node::shim_main(words),
        "supervisor" => regrow_node::supervisor_main(words),
        regrow_backup::helper::COMMAND => regrow_backup::helper::main(words),
        regrow_proxy::buffer::COMMAND => regrow_proxy::buffer::main(words),
        regrow_database::manager::COMMAND => regrow_database::manager::main(words),
        _ => return None,
    })
}

/// The help fits this build as it is.
pub(super) fn adjust_help(command: clap::Command) -> clap::Command {
    command
}

/// The command line, with the flags that confd and Packer write with one dash in the usual form.
pub(super) fn arguments() -> Vec<OsString> {
    let words = regrow_confd::cli::with_two_dashes(std::env::args_os().collect());
    regrow_delivery::cli::with_two_dashes(words)
}
