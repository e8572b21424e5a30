//! The command line. One verb, one file; its doc comment is its help.

mod apply;
#[cfg(not(feature = "agent"))]
mod client;
mod completions;
mod data;
mod doctor;
mod down;
mod events;
mod everyday;
mod explain;
#[cfg(feature = "agent")]
pub(crate) mod full;
mod group;
mod help;
mod man;
mod node;
mod pause;
mod plan;
mod prune;
mod replace_cluster;
mod schema;
mod secret;
mod status;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
#[cfg(not(feature = "agent"))]
use client as variant;
#[cfg(feature = "agent")]
use full as variant;
use regrow_client::exit::{Code, Failure, print, report, say};
use regrow_client::target::Target;
use std::process::ExitCode;

/// Run services on plain Linux servers and keep them running.
///
/// `regrow cluster create` sets up the servers, and `regrow deploy` runs the app in this folder on them. The agent on
/// each server starts its instances, checks their health, routes requests to them and replaces what fails.
#[derive(Parser)]
#[command(name = "regrow", version = variant::VERSION, max_term_width = 100, arg_required_else_help = true)]
struct Cli {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    command: AnyCommand,
}

#[derive(Subcommand)]
enum AnyCommand {
    #[command(flatten)]
    Common(Command),
    #[command(flatten)]
    Variant(Box<variant::Command>),
}

/// The commands that the client and the full program both have.
#[derive(Subcommand)]
enum Command {
    Apply(apply::Apply),
    Plan(plan::Plan),
    Status(status::Status),
    Explain(explain::Explain),
    Events(events::Events),
    Down(down::Down),
    Group(group::Group),
    Data(data::Data),
    Pause(pause::Pause),
    Resume(pause::Resume),
    Doctor(doctor::Doctor),
    Prune(prune::Prune),
    Node(node::Node),
    Secret(secret::Secret),
    #[command(flatten)]
    Everyday(Box<everyday::Command>),
    Schema(schema::Schema),
    Completions(completions::Completions),
    #[command(hide = true)]
    Man(man::Man),
}

fn command() -> clap::Command {
    variant::adjust_help(Cli::command())
}

/// Parses the command line and runs it.
// Inlined, its stack frame of 44 kB would be in the memory of every shim.
#[inline(never)]
pub(crate) fn main() -> ExitCode {
    let words = variant::arguments();
    if words[1..] == ["help", "--all"] {
        return report(print(&help::all(command())));
    }
    let matches = help::everyday(command()).try_get_matches_from(words);
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            if let Some(note) = variant::NOTE.filter(|_| error.kind() == ErrorKind::InvalidSubcommand) {
                say(note);
            }
            error.exit()
        }
    };
    let runtime = match regrow_client::runtime::runtime() {
        Ok(runtime) => runtime,
        Err(error) => return report(Err(Failure::failed(format!("cannot start the async runtime: {error}")))),
    };
    let code = match cli.command {
        AnyCommand::Common(command) => finish(runtime.block_on(run(command, cli.target))),
        AnyCommand::Variant(command) => command.run(&runtime, &cli.target),
    };
    // Background tasks only read sockets and files, so there is no need to wait for them.
    runtime.shutdown_background();
    code
}

/// Reports the result of a command that may have asked an agent.
fn finish(result: Result<(), Failure>) -> ExitCode {
    if result.is_ok() && regrow_client::connection::last_answer_was_stale() {
        say("warning: this node cannot reach the store, so its answer may be out of date");
    }
    report(result.map_err(|failure| match variant::UNREACHABLE_HINT {
        Some(hint) if failure.code == Code::Unreachable => failure.with_hint(hint),
        _ => failure,
    }))
}

async fn run(chosen: Command, target: Target) -> Result<(), Failure> {
    match chosen {
        Command::Down(command) => command.run(&target).await,
        Command::Apply(command) => command.run(&target).await,
        Command::Plan(command) => command.run(&target).await,
        Command::Status(command) => command.run(&target).await,
        Command::Explain(command) => command.run(&target).await,
        Command::Events(command) => command.run(&target).await,
        Command::Group(command) => command.run(&target).await,
        Command::Data(command) => command.run(&target).await,
        Command::Pause(command) => command.run(&target).await,
        Command::Resume(command) => command.run(&target).await,
        Command::Doctor(command) => command.run(&target).await,
        Command::Prune(command) => command.run(&target).await,
        Command::Secret(command) => command.run(&target).await,
        Command::Node(command) => command.run(&target).await,
        Command::Schema(command) => command.run(),
        Command::Completions(it) => it.run(&mut command()),
        Command::Everyday(command) => command.run(&target).await,
        Command::Man(it) => it.run(command()),
    }
}
