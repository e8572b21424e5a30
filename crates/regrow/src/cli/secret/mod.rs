mod import;
mod master_key;
mod restore;
mod set;

use clap::{Args, Subcommand};
use regrow_api::wire::Applied;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::format;
use regrow_client::target::Target;
use regrow_model::{Name, Ref};
use regrow_scheduler::secret::{SecretStatus, SecretsStatus};

/// Keep passwords and keys encrypted, for `{secret: NAME}`
///
/// A spec names a secret as `{secret: NAME}`. Only the processes and files that need
/// it get its value: no command shows it again.
///
/// Examples:
///   regrow secret new-key /etc/regrow/master.key
///   regrow secret set db-password
///   regrow secret set tls-key < server.key
///   regrow secret import .env --prefix shop-
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Secret {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Set(set::Set),
    /// List secrets and what uses them, without their values
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Remove a secret that nothing uses
    Rm {
        /// The secret
        name: Name,
    },
    Restore(restore::Restore),
    Import(import::Import),
    NewKey(master_key::NewKey),
    Rotate(master_key::Rotate),
}

impl Secret {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.command {
            Command::Set(command) => command.run(&target.client()?).await,
            Command::Restore(command) => command.run(&target.client()?).await,
            Command::Import(command) => command.run(&target.client()?).await,
            Command::NewKey(command) => target.require_node("secret new-key").and_then(|()| command.run()),
            Command::Rotate(command) => command.run(&target.client()?).await,
            Command::Ls { json } => {
                let status = target.client()?.get("/api/secrets").await?;
                if json { print_json(&status) } else { list(&status) }
            }
            Command::Rm { name } => {
                let _: Applied = target.client()?.post(&format!("/api/secrets/{name}/remove"), &()).await?;
                say(format!("secret/{name} is removed."));
                Ok(())
            }
        }
    }
}

fn list(status: &SecretsStatus) -> Result<(), Failure> {
    let row =
        |it: &SecretStatus| vec![it.name.to_string(), it.version.to_string(), format::at(it.at), joined(&it.used_by)];
    print(&format::columns(
        &["NAME", "VERSION", "SET", "USED BY"],
        &status.secrets.iter().map(row).collect::<Vec<_>>(),
    ))?;
    if let Some(master) = &status.master_key {
        let what = if status.store_encrypted { "the secrets and the whole store" } else { "the secrets" };
        say(format!("The master key {master} protects {what}."));
    }
    status.problems.iter().for_each(|problem| say(format!("Warning: {}: {}", problem.object, problem.why)));
    Ok(())
}

fn joined(objects: &[Ref]) -> String {
    objects.iter().map(Ref::to_string).collect::<Vec<_>>().join(", ")
}
