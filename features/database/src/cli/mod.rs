mod data;
mod list;
mod primary;
mod selected;
mod settings;
mod upgrade;

use clap::{Args, Subcommand};
use regrow_app::cli::AppChoice;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;
use regrow_model::Name;
use selected::SelectedDatabase;

/// Add the app's databases, open them, and restore them
///
/// Regrow installs PostgreSQL or Valkey, and gives the app DATABASE_URL or REDIS_URL.
///
/// Examples:
///   regrow db add postgres
///   regrow db import shop.dump
///   regrow db restore --at 10m
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Db {
    #[command(flatten)]
    app: AppChoice,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Ls(list::List),
    Add(settings::Add),
    Rm(settings::Remove),
    Shell(data::Shell),
    Export(data::Export),
    Import(data::Import),
    Restore(data::Restore),
    Undo(data::Undo),
    Prune(data::Prune),
    Switchover(primary::Switchover),
    Promote(primary::Promote),
    Rotate(settings::Rotate),
    Upgrade(upgrade::Upgrade),
}

#[derive(Args)]
struct DatabaseChoice {
    /// The database. Default: the app's only one, or its only PostgreSQL
    name: Option<Name>,
}

#[derive(Args)]
struct Consent {
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
}

impl Db {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let app = self.app.find(&client).await?;
        let select = |name: &Option<Name>| SelectedDatabase::of(target, &client, &app, name.as_ref());
        match &self.verb {
            Verb::Ls(list) => list.run(&app),
            Verb::Add(add) => add.run(&client, &app).await,
            Verb::Rm(remove) => remove.run(select(&Some(remove.name.clone()))?).await,
            Verb::Shell(shell) => shell.run(select(&shell.database.name)?).await,
            Verb::Export(export) => export.run(select(&export.database.name)?).await,
            Verb::Import(import) => import.run(select(&import.into)?).await,
            Verb::Restore(restore) => restore.run(select(&restore.database.name)?).await,
            Verb::Undo(undo) => undo.run(select(&undo.database.name)?).await,
            Verb::Prune(prune) => prune.run(select(&prune.database.name)?).await,
            Verb::Switchover(switchover) => switchover.run(select(&switchover.database.name)?).await,
            Verb::Promote(promote) => promote.run(select(&promote.database.name)?).await,
            Verb::Rotate(rotate) => rotate.run(select(&rotate.database.name)?).await,
            Verb::Upgrade(upgrade) => upgrade.run(select(&upgrade.database.name)?).await,
        }
    }
}

impl Consent {
    /// `consequence`: whole sentences.
    fn ask(&self, consequence: &str) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        if !can_ask() {
            return Err(Failure::new(Code::Refused, consequence).with_hint("nothing was changed: add --yes"));
        }
        confirm(&format!("{consequence}\nGo on?"))
    }
}
