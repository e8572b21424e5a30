mod download;
mod ls;
mod moving;
mod recovery;
mod restore;
mod run;
mod wait;

pub use moving::DataMove;
pub use recovery::{recovery_key, restore_awaited};
pub use restore::time as parse_time;

use clap::{Args, Subcommand};
use regrow_app_planner::DeployDetails;
use regrow_backup_planner::Selection;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::target::Target;
use regrow_model::backup::BackupStep;
use regrow_model::{Kind, Name};

/// List, make, verify and restore the backups of data
///
/// In an app's folder or with --app, the commands are about that app. Elsewhere they are about all data.
///
/// Examples:
///   regrow backup ls
///   regrow backup now
///   regrow backup restore --at 2h
///   regrow backup restore --to ./copy
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Backup {
    #[command(subcommand)]
    verb: Verb,
    /// Only the data of this group
    #[arg(long, value_name = "NAME", global = true)]
    group: Option<Name>,
    /// Print JSON instead of text
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Verb {
    /// List the backups, with the age of the last one and of the last verified one
    Ls,
    /// Make a backup, and wait for it
    Now,
    /// Restore the newest backup into a scratch folder on a node, and check it
    Verify,
    Restore(restore::Restore),
    /// Print the recovery key, which is the password of all backups. Keep it outside the cluster
    Key,
}

/// The app that a command is for.
pub enum ChosenApp {
    /// It is for all data.
    None,
    /// This app.
    Deployed(Box<DeployDetails>),
    /// No app has this name, but its backups can still be there.
    Removed(Name),
}

impl Backup {
    /// Whether the command depends on the app.
    pub fn needs_app(&self) -> bool {
        !matches!(self.verb, Verb::Key)
    }

    /// Runs the command.
    pub async fn run(self, target: &Target, app: ChosenApp) -> Result<(), Failure> {
        let client = target.client()?;
        let selection = match app {
            ChosenApp::None => Selection { app: None, group: self.group },
            ChosenApp::Removed(name) => Selection { app: Some(name), group: self.group },
            ChosenApp::Deployed(app) => {
                let full_name = |group: Name| app.find(Kind::Group, group.as_str()).cloned().unwrap_or(group);
                Selection { app: Some(app.status.name.clone()), group: self.group.map(full_name) }
            }
        };
        match self.verb {
            Verb::Ls => ls::run(&client, &selection, self.json).await,
            Verb::Now => run::step(&client, &selection, BackupStep::Take, self.json).await,
            Verb::Verify => run::step(&client, &selection, BackupStep::Verify, self.json).await,
            Verb::Restore(restore) => restore.run(&client, selection, self.json).await,
            Verb::Key => {
                let key = recovery_key(&client).await?;
                say(
                    "This key opens all backups and secrets of the cluster, also as RESTIC_PASSWORD. Keep it outside the cluster.",
                );
                if self.json { print_json(&key) } else { print(&format!("{key}\n")) }
            }
        }
    }
}
