mod cost;

use super::apply::until_healthy;
use clap::{Args, Subcommand};
use regrow_api::wire::{Applied, Move, Replace, Scale};
use regrow_app_planner::DeployDetails;
use regrow_backup::cli::DataMove;
use regrow_backup_planner::restore::MoveSource;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::format;
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_model::{InstanceId, Kind, Name};
use serde_json::{Value, json};
use std::time::Duration;

/// List, scale, replace or restart groups
///
/// Examples:
///   regrow group ls
///   regrow group scale web 6 --wait 30s
///   regrow group replace web --wait 1m
///   regrow group restart web-0
///   regrow group cost workers
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List groups
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Change the number of instances or machines, until a spec is applied again
    Scale {
        /// The group
        name: Name,
        /// Number of instances or machines
        size: u32,
        #[command(flatten)]
        wait: Wait,
    },
    /// Replace all instances one by one, and roll back if the new ones are not healthy
    Replace {
        /// The group
        name: Name,
        /// For containers: take the image that the group's tag points to now
        #[arg(long)]
        pull: bool,
        #[command(flatten)]
        wait: Wait,
    },
    /// Restart all instances of a group one by one, or a single instance
    Restart {
        /// A group (web) or an instance (web-0)
        name: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// End the canary of a group's new version early, and roll that version out
    Promote {
        /// The group
        name: Name,
        #[command(flatten)]
        wait: Wait,
    },
    /// Stop the canary of a group's new version, and keep the old version
    Abort {
        /// The group
        name: Name,
    },
    Cost(cost::Cost),
    /// Start an instance with `data` on another node, with or without its data
    ///
    /// With --with-data, the data is copied while the instance runs, and the instance
    /// stops only for the last changes. Without it, the instance starts on the files
    /// that the new node has, or empty. The data on the old node stays there.
    ///
    /// Examples:
    ///   regrow group move db-0 --to n3 --with-data
    #[command(verbatim_doc_comment)]
    Move {
        /// The instance, such as db-0
        instance: InstanceId,
        /// The node
        #[arg(long, value_name = "NODE")]
        to: Name,
        /// Take its data along, and the instances that share it
        #[arg(long)]
        with_data: bool,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        wait: Wait,
    },
}

#[derive(Args)]
struct Wait {
    /// Wait until all groups and templates are healthy, at most this long
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
}

impl Group {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        if let Verb::Move { instance, to, with_data, yes, wait } = &self.verb {
            if *with_data {
                return move_with_data(target, instance, to, *yes, wait).await;
            }
            return move_instance(target, instance, to, *yes, wait).await;
        }
        let pull = matches!(self.verb, Verb::Replace { pull: true, .. });
        let (path, size, wait) = match &self.verb {
            Verb::Move { .. } => return Ok(()),
            Verb::Cost(cost) => return cost.run(&client).await,
            Verb::Ls { json } => {
                let status: Status = client.get("/api/status").await?;
                let machines = status.machine_groups.iter().map(|group| {
                    json!({"name": group.name, "size": group.target, "healthy": group.serving, "version": group.version,
                        "settled": group.settled, "refused": group.refused, "instances": [], "machines": group.machines})
                });
                let all: Vec<Value> = status.groups.iter().map(|group| json!(group)).chain(machines).collect();
                return if *json { print_json(&all) } else { print(&list(&status)) };
            }
            Verb::Scale { name, size, wait } => (format!("/api/groups/{name}/scale"), Some(*size), wait),
            Verb::Replace { name, wait, .. } => (format!("/api/groups/{name}/replace"), None, wait),
            Verb::Promote { name, wait } => (format!("/api/groups/{name}/promote"), None, wait),
            Verb::Abort { name } => (format!("/api/groups/{name}/abort"), None, &Wait { wait: None }),
            Verb::Restart { name, wait } => (restart_path(target, name).await?, None, wait),
        };
        let image = async || match &self.verb {
            Verb::Replace { name, pull: true, .. } => {
                let status: Status = client.get("/api/status").await.ok()?;
                status.groups.into_iter().find(|group| group.name == *name)?.image
            }
            _ => None,
        };
        let before = image().await;
        let applied: Applied = match size {
            Some(size) => client.post(&path, &Scale { size }).await?,
            None if pull => client.post(&path, &Replace { pull }).await?,
            None => client.post(&path, &()).await?,
        };
        if let Some((before, after)) = before.zip(image().await) {
            say(format!("Image: {before} → {after}"));
        }
        applied.warnings.iter().for_each(|warning| say(format!("Warning: {warning}")));
        match (applied.revision, applied.cause) {
            (Some(_), Some(cause)) => {
                say(format!("Started. To follow it, run `regrow events --follow --cause {cause}`."))
            }
            _ => say("Nothing to do: the group already is as requested."),
        }
        let Some(wait) = wait.wait else { return Ok(()) };
        match self.owning_app(&client).await {
            Some(app) => regrow_app::cli::until_settled(&client, &app, applied.revision, wait).await,
            None => until_healthy(target, applied.revision, wait).await,
        }
    }

    /// The group's app. For other groups, `--wait` means the whole cluster.
    async fn owning_app(&self, client: &Client) -> Option<Name> {
        let name = match &self.verb {
            Verb::Scale { name, .. } | Verb::Replace { name, .. } | Verb::Promote { name, .. } => name.as_str(),
            Verb::Restart { name, .. } => name.as_str(),
            Verb::Move { .. } | Verb::Cost(_) | Verb::Ls { .. } | Verb::Abort { .. } => return None,
        };
        let apps: Vec<DeployDetails> = client.get("/api/deploys").await.ok()?;
        let app = apps.into_iter().find(|app| app.names(Kind::Group).any(|group| group.as_str() == name))?;
        Some(app.status.name)
    }
}

async fn move_with_data(target: &Target, id: &InstanceId, to: &Name, yes: bool, wait: &Wait) -> Result<(), Failure> {
    let client = target.client()?;
    let planned = DataMove::plan(&client, MoveSource::Instance(id.clone()), Some(to.clone())).await?;
    let revision = planned.run(&client, yes).await?;
    if revision.is_none() {
        say(format!("Nothing to do: the data of {id} is on {to} already."));
    }
    match wait.wait {
        Some(wait) => until_healthy(target, revision, wait).await,
        None => Ok(()),
    }
}

async fn move_instance(target: &Target, id: &InstanceId, to: &Name, yes: bool, wait: &Wait) -> Result<(), Failure> {
    if !yes {
        let effect = format!("{id} would start empty unless its files are on {to} already");
        if !can_ask() {
            return Err(Failure::new(Code::Refused, format!("{effect}: add --yes, or --with-data to take them along")));
        }
        confirm(&format!("{effect}; --with-data takes them along. Go on without them?"))?;
    }
    let wanted = Move { node: to.clone() };
    let applied: Applied = target.client()?.post(&format!("/api/instances/{id}/move"), &wanted).await?;
    applied.warnings.iter().for_each(|warning| say(format!("Warning: {warning}")));
    match applied.revision {
        Some(_) => say(format!("{id} moves to {to}.")),
        None => say(format!("Nothing to do: {id} is tied to {to} already.")),
    }
    match wait.wait {
        Some(wait) => until_healthy(target, applied.revision, wait).await,
        None => Ok(()),
    }
}

/// If a group and an instance have the same name, the group is restarted.
async fn restart_path(target: &Target, name: &str) -> Result<String, Failure> {
    let status: Status = target.client()?.get("/api/status").await?;
    let is_group = status.groups.iter().any(|group| group.name.as_str() == name);
    match name.parse::<InstanceId>() {
        Ok(id) if !is_group => Ok(format!("/api/instances/{id}/restart")),
        _ => {
            let name = Name::new(name).map_err(Failure::usage)?;
            Ok(format!("/api/groups/{name}/restart"))
        }
    }
}

fn list(status: &Status) -> String {
    let row = |name: &Name, size: u32, healthy: usize, version: &str| {
        vec![name.to_string(), size.to_string(), healthy.to_string(), version.to_owned()]
    };
    let instances = status.groups.iter().map(|it| row(&it.name, it.size, it.healthy, &it.version));
    let machines = status.machine_groups.iter().map(|it| row(&it.name, it.target, it.serving, &it.version));
    format::columns(&["GROUP", "SIZE", "HEALTHY", "VERSION"], &instances.chain(machines).collect::<Vec<_>>())
}
