//! `regrow cluster`, `regrow context`, and the verbs of `regrow node` that set up machines.

mod add;
mod cluster;
mod context;
#[cfg(feature = "agent")]
mod from_backup;
#[cfg(feature = "agent")]
mod join;
mod machines;
#[cfg(feature = "agent")]
mod over_ssh;
pub mod removal;
mod token;
mod upgrade;
mod upgrade_notices;
mod upgrade_programs;
mod waiting;

pub use cluster::Cluster;
pub use context::Context;

use regrow_client::exit::Failure;
use regrow_client::target::Target;

/// Verbs of `regrow node`.
#[derive(clap::Subcommand)]
#[expect(missing_docs, reason = "the help is that of each struct")]
pub enum NodeCommand {
    Add(add::Add),
    Upgrade(upgrade::Upgrade),
    #[cfg(feature = "agent")]
    Init(join::Init),
    Token(token::Token),
    #[cfg(feature = "agent")]
    Join(join::Join),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    Proxy(over_ssh::Proxy),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    Certify(over_ssh::Certify),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    FindBackup(from_backup::FindBackup),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    InitFromBackup(from_backup::InitFromBackup),
}

impl NodeCommand {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self {
            NodeCommand::Add(verb) => machines::interruptible(verb.run(target)).await,
            NodeCommand::Upgrade(verb) => machines::interruptible(verb.run(target)).await,
            #[cfg(feature = "agent")]
            NodeCommand::Init(verb) => verb.run(target).await,
            NodeCommand::Token(verb) => verb.run(target).await,
            #[cfg(feature = "agent")]
            NodeCommand::Join(verb) => verb.run(target).await,
            #[cfg(feature = "agent")]
            NodeCommand::Proxy(verb) => verb.run(target),
            #[cfg(feature = "agent")]
            NodeCommand::Certify(verb) => verb.run(target),
            #[cfg(feature = "agent")]
            NodeCommand::FindBackup(verb) => verb.run(target).await,
            #[cfg(feature = "agent")]
            NodeCommand::InitFromBackup(verb) => verb.run(target).await,
        }
    }
}
