pub(super) mod app_file;
mod app_flags;
mod app_folder;
mod builds;
mod compose;
mod detection;
pub(super) mod diff;
mod env_file;
mod folder;
mod hashes;
mod kept_files;
mod local_state;
mod ls;
#[cfg(feature = "agent")]
mod pack;
mod place;
pub(super) mod project;
mod sandbox;
mod secrets;
mod ship;
mod state_report;
mod wait;

use crate::wire::{Pause, Revision};
use clap::{Args, Subcommand};
use regrow_api::wire::Applied;
use regrow_app_planner::{AppError, DeployDetails};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::target::Target;
use regrow_model::Name;
use wait::WaitFlags;

/// Deploy the app in this folder, or list and steer its releases
///
/// Without a command, it builds the app by its regrow.yaml, Procfile, Dockerfile or
/// compose.yaml, or else by its language, sends the files that the cluster lacks, and follows the rollout.
/// The exit code is 3 if the plan is not accepted, and 1 if the release or a new variable fails.
/// Ctrl-C does not stop a rollout; `regrow rollback` does.
///
/// The commands are also for the repositories in the section `deploy` of the spec.
/// The name can be left out in the app's folder, or if there is only one deploy.
///
/// Examples:
///   regrow deploy --domain shop.example.com
///   regrow deploy --as staging --domain staging.example.com --env-file .env.staging
///   regrow deploy ls
///   git push && regrow deploy sync shop --wait 5m
///   regrow deploy diff shop my-branch
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Deploy {
    #[command(subcommand)]
    command: Option<AnyCommand>,
    #[command(flatten)]
    folder: folder::Folder,
}

#[derive(Subcommand)]
enum AnyCommand {
    #[command(flatten)]
    ForDeploy(Command),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    Pack(pack::Pack),
    #[command(hide = true)]
    #[cfg(feature = "agent")]
    PackImage(pack::PackImage),
}

#[derive(Subcommand)]
enum Command {
    /// List deploys, and their commits with the verdict on each
    Ls {
        /// Only this deploy, with its whole history. Default: all, with their last 10 commits
        name: Option<Name>,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Show what was changed by hand, and what a commit would change
    ///
    /// REVISION can also be a branch or a tag. Default: the head of the deploy's branch. Nothing is changed. The exit
    /// code is 3 if the commit would be refused.
    Diff {
        #[command(flatten)]
        commit: WhichCommit,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Fetch the branch now
    Sync(Change),
    /// Deploy nothing new, and keep changes that are made by hand
    Pause {
        /// The deploy
        name: Option<Name>,
        /// The reason, for others who look at the cluster meanwhile
        #[arg(long, value_name = "TEXT", default_value = "no reason was given")]
        why: String,
    },
    /// End a pause
    Resume(Change),
    /// Try the newest release again after it was refused or rolled back
    Retry(Change),
    /// End the canaries of the new release early, and roll it out
    Promote(Change),
    /// Stop the canaries of the new release, and roll it back
    Abort {
        /// The deploy
        name: Option<Name>,
    },
}

#[derive(Args)]
struct Change {
    /// The deploy
    name: Option<Name>,
    #[command(flatten)]
    wait: WaitFlags,
}

#[derive(Args)]
struct WhichCommit {
    /// The deploy
    name: Option<String>,
    /// A commit's id, or its first digits
    revision: Option<String>,
}

impl Deploy {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let command = match self.command {
            None => return self.folder.run(&target.client()?).await,
            #[cfg(feature = "agent")]
            Some(AnyCommand::Pack(pack)) => return pack.run(),
            #[cfg(feature = "agent")]
            Some(AnyCommand::PackImage(pack)) => return pack.run(),
            Some(AnyCommand::ForDeploy(command)) => command,
        };
        let client = &target.client()?;
        if self.folder.has_flags() {
            return Err(Failure::usage("flags before the command are for deploying a folder: write them after it"));
        }
        let all: Vec<DeployDetails> = client.get("/api/deploys").await?;
        match command {
            Command::Ls { name: None, json } => ls::all(&all, json),
            Command::Ls { name, json } => ls::one(choose(&all, name)?, json),
            Command::Diff { commit, json } => {
                let (deploy, revision) = commit.choose(&all)?;
                diff::run(client, deploy, &revision, json).await
            }
            Command::Pause { name, why } => {
                let deploy = choose(&all, name)?;
                let _: Applied = client.post(&route(deploy, "pause"), &Pause { why }).await?;
                say(format!("Nothing is deployed until `regrow deploy resume {}`.", deploy.status.name));
                Ok(())
            }
            Command::Promote(change) => change.run(client, &all, "promote", "rolls its new release out").await,
            Command::Abort { name } => {
                let deploy = choose(&all, name)?;
                let _: Applied = client.post(&route(deploy, "abort"), &()).await?;
                say(format!("Deploy {} rolls its new release back.", deploy.status.name));
                Ok(())
            }
            Command::Sync(change) => change.run(client, &all, "sync", "fetches its branch").await,
            Command::Resume(change) => change.run(client, &all, "resume", "is resumed").await,
            Command::Retry(change) => change.run(client, &all, "retry", "tries its newest release again").await,
        }
    }
}

impl Change {
    async fn run(self, client: &Client, all: &[DeployDetails], verb: &str, effect: &str) -> Result<(), Failure> {
        let deploy = choose(all, self.name)?;
        let applied = client.post(&route(deploy, verb), &()).await?;
        say(format!("Deploy {} {effect}.", deploy.status.name));
        self.wait.run(client, deploy, &applied).await
    }
}

impl WhichCommit {
    /// A single word that names no deploy is the revision, if the deploy's name can be left out.
    fn choose(self, all: &[DeployDetails]) -> Result<(&DeployDetails, Revision), Failure> {
        match (choose(all, None), self.name, self.revision) {
            (Ok(default), Some(word), None)
                if all.iter().all(|deploy| {
                    word != deploy.status.name.as_str() && word != deploy.status.shown_name().as_str()
                }) =>
            {
                Ok((default, Revision { revision: Some(word) }))
            }
            (_, name, revision) => {
                let name = name.as_deref().map(Name::new).transpose().map_err(Failure::usage)?;
                Ok((choose(all, name)?, Revision { revision }))
            }
        }
    }
}

fn choose(all: &[DeployDetails], name: Option<Name>) -> Result<&DeployDetails, Failure> {
    let has_apps = all.iter().any(|deploy| !deploy.status.source.is_git());
    let own: Vec<&DeployDetails> = all.iter().filter(|deploy| deploy.status.preview_of.is_none()).collect();
    let is_meant = |app: &app_file::FolderApp| {
        has_apps && (!app.is_guess || own.iter().any(|deploy| deploy.status.name == app.name))
    };
    match (name.or_else(|| Some(app_file::app_here().ok()?.filter(is_meant)?.name)), &own[..]) {
        (Some(name), _) => {
            let found = all.iter().find(|deploy| deploy.status.name == name || *deploy.status.shown_name() == name);
            found.ok_or_else(|| Failure::new(Code::NotFound, AppError::NotFound(name)))
        }
        (None, [only]) => Ok(only),
        (None, []) => Err(Failure::new(
            Code::NotFound,
            "nothing is deployed, from a folder or by the section `deploy` of the spec",
        )),
        (None, _) => {
            let names: Vec<&str> = all.iter().map(|deploy| deploy.status.name.as_str()).collect();
            Err(Failure::usage(format!("name one of the deploys: {}", names.join(", "))))
        }
    }
}

fn route(deploy: &DeployDetails, verb: &str) -> String {
    format!("/api/deploys/{}/{verb}", deploy.status.name)
}
