//! The everyday commands. Each acts on the app of the working directory, or on `--app`.

mod app;
mod choice;
mod deploy;
mod domain;
mod env;
mod follow;
mod git;
mod open;
mod restart;
mod rollback;
mod scale;

pub use choice::AppChoice;
pub use follow::{change as change_settings, until_settled};

use regrow_client::exit::Failure;
use regrow_client::target::Target;

#[derive(clap::Subcommand)]
#[expect(missing_docs, reason = "the help is that of each struct")]
pub enum Command {
    Deploy(Box<deploy::Deploy>),
    Restart(restart::Restart),
    Rollback(rollback::Rollback),
    Scale(scale::Scale),
    Env(env::Env),
    Domain(domain::DomainCommand),
    Open(open::Open),
    App(app::AppCommand),
}

impl Command {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self {
            Command::Deploy(command) => command.run(target).await,
            Command::Restart(command) => command.run(&target.client()?).await,
            Command::Rollback(command) => command.run(&target.client()?).await,
            Command::Scale(command) => command.run(&target.client()?).await,
            Command::Env(command) => command.run(&target.client()?).await,
            Command::Domain(command) => command.run(&target.client()?).await,
            Command::Open(command) => command.run(&target.client()?).await,
            Command::App(command) => command.run(&target.client()?).await,
        }
    }
}
