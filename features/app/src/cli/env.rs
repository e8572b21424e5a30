use super::choice::{AppChoice, route};
use super::follow;
use crate::wire::{AppDetails, NewChange};
use clap::{Args, Subcommand};
use regrow_app_planner::DeployDetails;
use regrow_client::confirm::read_value;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_text::shell::quoted;
use std::collections::BTreeMap;
use std::io::IsTerminal;

/// List, set and remove the app's variables
///
/// A change makes one release, without a folder or a build. If the app fails with it,
/// it is rolled back, and the exit code is 1.
///
/// Examples:
///   regrow env set LOG_LEVEL=debug WORKERS=4
///   regrow env set TLS_KEY <key.pem
///   regrow env ls --show
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Env {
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
    /// List the variables, without those of the spec
    Ls {
        /// Also print their values
        #[arg(long)]
        show: bool,
    },
    /// Set variables, and wait until the app runs with them
    Set {
        /// NAME alone reads the value from standard input, and keeps it out of process lists
        #[arg(required = true, value_name = "NAME[=VALUE]")]
        variables: Vec<String>,
        /// Restart the app's databases with its variables too
        #[arg(long)]
        databases: bool,
    },
    /// Remove variables, and wait until the app runs without them
    Unset {
        /// The variables
        #[arg(required = true, value_name = "NAME")]
        variables: Vec<String>,
        /// Restart the app's databases with its variables too
        #[arg(long)]
        databases: bool,
    },
}

/// The beginnings of the variables that bundlers read.
const BUILT_IN_PREFIXES: [&str; 5] = ["VITE_", "NEXT_PUBLIC_", "REACT_APP_", "VUE_APP_", "GATSBY_"];

impl Env {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let app = self.app.find(client).await?;
        let change = match self.verb {
            Verb::Ls { show } => return list(client, &app, show, self.json).await,
            Verb::Set { variables, databases } => {
                NewChange { variables: with_values(&variables).await?, databases, ..NewChange::default() }
            }
            Verb::Unset { variables, databases } => {
                check_names(variables.iter().map(String::as_str))?;
                NewChange {
                    variables: variables.into_iter().map(|name| (name, None)).collect(),
                    databases,
                    ..NewChange::default()
                }
            }
        };
        if let Some(name) =
            change.variables.keys().find(|name| BUILT_IN_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
        {
            say(format!(
                "warning: a build writes {name} into the app's pages, so they change only with the next deploy"
            ));
        }
        follow::change(client, &app, change, self.json).await
    }
}

async fn list(client: &Client, app: &DeployDetails, show: bool, json: bool) -> Result<(), Failure> {
    let variables: BTreeMap<String, Option<String>> = if show {
        client.post(&route(app, "variables"), &()).await?
    } else {
        let details: AppDetails = client.get(&format!("/api/apps/{}", app.status.name)).await?;
        details.variables.into_iter().map(|name| (name, None)).collect()
    };
    if json {
        return print_json(&variables);
    }
    if variables.is_empty() {
        say(format!("{} has no variables. `regrow env set NAME=VALUE` sets one.", app.status.shown_name()));
    }
    variables.iter().try_for_each(|(name, value)| match value {
        Some(value) => print(&format!("{name}={}\n", quoted(value))),
        None => print(&format!("{name}\n")),
    })
}

async fn with_values(words: &[String]) -> Result<BTreeMap<String, Option<String>>, Failure> {
    check_names(words.iter().filter_map(|word| word.split('=').next()))?;
    if words.iter().filter(|word| !word.contains('=')).count() > 1 && !std::io::stdin().is_terminal() {
        return Err(Failure::usage("only one value can come from standard input: write the others as NAME=VALUE"));
    }
    let mut variables = BTreeMap::new();
    for word in words {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (word.as_str(), from_input(word).await?),
        };
        if !regrow_model::spec::LinkVariable::all([&value]).is_empty() {
            say(format!("warning: {name} is set as it is; `${{service.NAME}}` and the like work only in the spec"));
        }
        variables.insert(name.to_owned(), Some(value));
    }
    Ok(variables)
}

async fn from_input(name: &str) -> Result<String, Failure> {
    let value = read_value(name).await?;
    // As after a failed command in a pipe.
    if value.is_empty() {
        return Err(Failure::usage("standard input is empty, so nothing was changed; for an empty value, write NAME="));
    }
    Ok(value.expose().to_owned())
}

/// A wrong word may be a value, so the error does not quote it.
fn check_names<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<(), Failure> {
    match names.position(|name| !regrow_spec::is_free_variable(name)) {
        Some(index) => Err(Failure::usage(format!(
            "the name in argument {} is not valid, or Regrow sets it, such as PORT; nothing was changed",
            index + 1
        ))),
        None => Ok(()),
    }
}
