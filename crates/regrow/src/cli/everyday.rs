//! The commands of features that the client has too.

use regrow_app::cli::AppChoice;
use regrow_backup::cli::ChosenApp;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;

#[derive(clap::Subcommand)]
pub(super) enum Command {
    Logs {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        logs: regrow_logs::cli::Logs,
    },
    #[command(flatten)]
    App(regrow_app::cli::Command),
    Shell {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        shell: regrow_shell::cli::Shell,
    },
    Backup {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        backup: regrow_backup::cli::Backup,
    },
    Ui(regrow_page::cli::Ui),
    Cluster(regrow_cluster::cli::Cluster),
    Db(regrow_database::cli::Db),
    Route(regrow_proxy::cli::Route),
    Proxy(regrow_proxy::cli::Proxy),
    Job(regrow_jobs::cli::job::Job),
    Context(regrow_cluster::cli::Context),
    Token(regrow_access::cli::token::Token),
    Login(regrow_access::cli::login::Login),
    Logout(regrow_access::cli::login::Logout),
    Access(regrow_access::cli::access::Access),
    Audit(regrow_access::cli::audit::Audit),
}

impl Command {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        match self {
            Command::Logs { app, mut logs } => {
                let found =
                    if logs.needs_app() { app.find_if_here(target).await? } else { app.find_if_any(target).await? };
                if let Some(found) = found {
                    logs.limit_to(&found)?;
                }
                logs.run(target).await
            }
            Command::Shell { app, mut shell } => {
                let found =
                    if shell.needs_app() { app.find_if_here(target).await? } else { app.find_if_any(target).await? };
                if let Some(found) = found {
                    shell.limit_to(&found)?;
                }
                shell.run(target).await
            }
            Command::Backup { app, backup } => {
                let found = if backup.needs_app() { app.find_if_here(target).await } else { Ok(None) };
                let chosen = match (found, app.app) {
                    (Ok(Some(found)), _) => ChosenApp::Deployed(Box::new(found)),
                    (Ok(None), _) => ChosenApp::None,
                    (Err(failure), Some(name)) if failure.code == Code::NotFound => ChosenApp::Removed(name),
                    (Err(failure), None) if failure.code == Code::NotFound => {
                        let hint = "for the backups of a removed app, add `--app NAME`";
                        return Err(failure.with_hint(hint));
                    }
                    (Err(failure), _) => return Err(failure),
                };
                backup.run(target, chosen).await
            }
            Command::Ui(command) => command.run(target).await,
            Command::Cluster(command) => command.run(target).await,
            Command::Db(command) => command.run(target).await,
            Command::Proxy(command) => command.run(target).await,
            Command::Route(command) => command.run(target).await,
            Command::Job(command) => command.run(target).await,
            Command::Context(command) => command.run(target),
            Command::Token(command) => command.run(target).await,
            Command::Login(command) => command.run(target).await,
            Command::Logout(command) => command.run(target).await,
            Command::Access(command) => command.run(target).await,
            Command::Audit(command) => command.run(target).await,
            Command::App(command) => command.run(target).await,
        }
    }
}
