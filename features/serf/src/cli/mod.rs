//! The commands that Serf has.

mod event;
mod gossip;
mod join;
mod members;
mod monitor;
mod query;
mod rtt;
mod tags;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::target::Target;

/// Membership, events and queries, compatible with Serf
///
/// Examples:
///   regrow serf members
///   regrow serf event deploy v2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Serf {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Members(members::Members),
    Join(join::Join),
    Leave(join::Leave),
    ForceLeave(join::ForceLeave),
    Reachability(query::Reachability),
    Rtt(rtt::Rtt),
    Tags(tags::Tags),
    Event(event::Event),
    Query(query::Query),
    Gossip(gossip::Gossip),
    Monitor(monitor::Monitor),
}

impl Serf {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.command {
            Command::Members(command) => command.run(target).await,
            Command::Join(command) => command.run(target).await,
            Command::Leave(command) => command.run(target).await,
            Command::ForceLeave(command) => command.run(target).await,
            Command::Reachability(command) => command.run(target).await,
            Command::Rtt(command) => command.run(target).await,
            Command::Tags(command) => command.run(target).await,
            Command::Event(command) => command.run(target).await,
            Command::Query(command) => command.run(target).await,
            Command::Gossip(command) => command.run(target).await,
            Command::Monitor(command) => command.run(target).await,
        }
    }
}
