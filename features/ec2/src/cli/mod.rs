//! `regrow ec2` and `regrow pool`.

mod environment;
mod launch;
mod ls;
mod policy;
mod pool;
mod terminate;

pub use pool::Pool;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::target::Target;

/// Launch single machines on EC2, and print IAM policies
///
/// Examples:
///   regrow ec2 policy > policy.json
///   regrow ec2 ls --env prod
///   regrow ec2 terminate web7 --env prod --yes
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Ec2Command {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Policy(policy::Policy),
    Launch(Box<launch::Launch>),
    Ls(ls::Ls),
    Terminate(terminate::Terminate),
}

impl Ec2Command {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.verb {
            Verb::Policy(command) => command.run(),
            Verb::Launch(command) => command.run(&target.client()?).await,
            Verb::Ls(command) => command.run(&target.client()?).await,
            Verb::Terminate(command) => command.run(&target.client()?).await,
        }
    }
}
