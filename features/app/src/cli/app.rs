use super::choice::{AppChoice, route};
use clap::{Args, Subcommand};
use regrow_api::wire::Applied;
use regrow_app_planner::DeployDetails;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::format;
use regrow_model::Name;
use serde_json::{Value, json};

/// List, rename and remove apps
///
/// Examples:
///   regrow app ls
///   regrow app rename store
///   regrow app rm staging-shop
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct AppCommand {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    app: AppChoice,
    /// Print JSON instead of text
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Verb {
    /// List the apps and their copies
    Ls,
    /// Give an app and its copies another name. Nothing restarts: its groups and data keep their names
    #[command(allow_missing_positional = true)]
    Rename {
        /// The app. Default: that of this folder
        #[arg(conflicts_with = "app")]
        old: Option<Name>,
        /// Its new name
        new: Name,
    },
    /// Stop and remove an app. Its data stays on the nodes
    Rm {
        /// The app. Default: that of this folder
        #[arg(conflicts_with = "app")]
        name: Option<Name>,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
        /// Remove it even if another app, a job or a route calls it
        #[arg(long)]
        force: bool,
    },
}

impl AppCommand {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let choice = |name: Option<Name>| AppChoice { app: name.or(self.app.app.clone()) };
        let result = match self.verb {
            Verb::Ls => return list(client, self.json).await,
            Verb::Rename { old, new } => {
                let app = choice(old).find(client).await?;
                let _: Applied = client.post(&route(&app, "rename"), &new).await?;
                let id = &app.status.name;
                say(format!(
                    "The app is now called {new}. Its groups keep their names, and {id} still means this app."
                ));
                json!({"app": new, "id": id})
            }
            Verb::Rm { name, yes, force } => {
                let app = choice(name).find(client).await?;
                remove(client, &app, yes, force).await?;
                json!({"app": app.status.shown_name(), "removed": app.objects})
            }
        };
        if self.json { print_json(&result) } else { Ok(()) }
    }
}

async fn remove(client: &Client, app: &DeployDetails, is_confirmed: bool, force: bool) -> Result<(), Failure> {
    let objects = Vec::from_iter(app.objects.iter().map(ToString::to_string)).join(", ");
    if !is_confirmed && !objects.is_empty() {
        if !can_ask() {
            return Err(Failure::usage(format!("this would remove {objects}: add --yes")));
        }
        confirm(&format!("Remove {objects}? The app's variables go too, unless it leaves data."))?;
    }
    let _: Applied = client.post(&route(app, if force { "remove?force=true" } else { "remove" }), &()).await?;
    say(format!(
        "The app {} is removed. Its data stays on the nodes, and its copies keep running.",
        app.status.shown_name()
    ));
    Ok(())
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let mut apps: Vec<DeployDetails> = client.get("/api/deploys").await?;
    apps.sort_by_key(|app| app.status.shown_name().clone());
    if json {
        return print_json(&Vec::from_iter(apps.iter().map(as_json)));
    }
    if apps.is_empty() {
        say("There are no apps. Run `regrow deploy` in an app's folder.");
        return Ok(());
    }
    print(&format::columns(&["APP", "STATE", "RELEASE", "DOMAINS"], &Vec::from_iter(apps.iter().map(as_row))))
}

fn as_json(DeployDetails { status, release, domains, copy, .. }: &DeployDetails) -> Value {
    json!({
        "name": status.shown_name(), "id": status.name, "as": copy, "source": status.source, "state": status.state,
        "release": release, "domains": domains
    })
}

fn as_row(app: &DeployDetails) -> Vec<String> {
    vec![
        app.status.shown_name().to_string(),
        app.status.state.as_str().to_owned(),
        app.release.as_ref().map_or("-".to_owned(), ToString::to_string),
        Vec::from_iter(app.domains.iter().map(ToString::to_string)).join(" "),
    ]
}
