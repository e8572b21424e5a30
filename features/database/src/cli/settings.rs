//! The commands that change the list of databases in an app's settings. Each makes a release.

use super::selected::SelectedDatabase;
use super::{Consent, DatabaseChoice};
use clap::Args;
use regrow_app::cli::change_settings;
use regrow_app::wire::NewChange;
use regrow_app_planner::DeployDetails;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_model::Name;
use regrow_model::database::DatabaseChange;
use regrow_model::spec::{Database, Engine, NodeSelector};

/// Add a database to the app
///
/// From three nodes on, it has three instances. A database that was removed gets its data back.
/// For one that the app has already, the flags replace the earlier ones.
///
/// Examples:
///   regrow db add postgres
///   regrow db add valkey
///   regrow db add postgres --name search --version 16 --extension vector
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Add {
    /// `postgres` or `valkey`
    engine: Engine,
    /// Its name in the app. Default: `db` for PostgreSQL, `cache` for Valkey
    #[arg(long)]
    name: Option<Name>,
    /// Its major version. Default: the newest
    #[arg(long, value_name = "N")]
    version: Option<u32>,
    /// The number of its instances: 1, 3 or 5
    #[arg(long, value_name = "N")]
    size: Option<u32>,
    /// Create this extension of PostgreSQL; can be repeated
    #[arg(long, value_name = "NAME")]
    extension: Vec<String>,
    /// Use only this node, or those with the tag KEY=VALUE; can be repeated
    #[arg(long, value_name = "NODE")]
    node: Vec<NodeSelector>,
    /// If the app has its own DATABASE_URL or REDIS_URL: unset that, so that the app uses the new database
    #[arg(long)]
    replace_variable: bool,
    /// Or leave the app on its old database for now, as before an import
    #[arg(long, conflicts_with = "replace_variable")]
    keep_variable: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// Stop a database, and take its URL from the app
///
/// Its data and its backups stay, and `regrow db add` starts it on them again. `regrow data ls` lists the data.
///
/// Examples:
///   regrow db rm cache
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Remove {
    /// The database
    pub(super) name: Name,
    #[command(flatten)]
    consent: Consent,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// Give the app a new password for a database
///
/// The app's instances are replaced one by one. The old password works until the last of them is gone.
///
/// Examples:
///   regrow db rotate
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Rotate {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Add {
    pub(super) async fn run(&self, client: &Client, app: &DeployDetails) -> Result<(), Failure> {
        let declared = Database {
            engine: self.engine,
            version: self.version,
            size: self.size,
            extensions: self.extension.iter().cloned().collect(),
            nodes: self.node.clone(),
        };
        if let Some(value) = declared.unsupported_values().pop() {
            return Err(Failure::usage(value));
        }
        let name = self.name.clone().unwrap_or_else(|| self.engine.default_name());
        let replaced = self.replace_variable.then(|| (self.engine.variable().to_owned(), None));
        let change = NewChange {
            change_databases: [(name, DatabaseChange::Declare(declared))].into(),
            variables: replaced.into_iter().collect(),
            keep_variable: self.keep_variable,
            ..NewChange::default()
        };
        change_settings(client, app, change, self.json).await
    }
}

impl Remove {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        let group = &database.status.group;
        self.consent.ask(&format!("This stops {group}, and restarts the app without it."))?;
        database.change(DatabaseChange::Remove, self.json).await?;
        say(format!("The data of {group} stays on its nodes: see `regrow data ls`."));
        Ok(())
    }
}

impl Rotate {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        // Without a primary, the new login cannot be created.
        database.primary()?;
        database.change(DatabaseChange::Rotate, self.json).await
    }
}
