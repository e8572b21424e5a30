use super::selected::{ManagerCommand, SelectedDatabase};
use super::{Consent, DatabaseChoice};
use crate::operation::Operation;
use clap::Args;
use regrow_client::exit::{Failure, print, say};
use regrow_model::database::{DatabaseChange, DatabaseOrigin, DatabaseProblem};
use regrow_model::spec::Engine;

/// Install the minor release that this Regrow has, or convert to a newer major version
///
/// For a minor release, the replicas are replaced first, and one of them takes over.
/// For a major version, PostgreSQL stops while a copy of its data is converted. If that fails, the old
/// version starts again. Afterwards, `regrow db undo` returns to it.
///
/// Examples:
///   regrow db upgrade
///   regrow db upgrade --to 18
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Upgrade {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// The new major version
    #[arg(long, value_name = "N")]
    to: Option<u32>,
    /// Only add the programs of this major version, as a restore of data from before an upgrade may need
    #[arg(long, value_name = "N", conflicts_with = "to")]
    install: Option<u32>,
    #[command(flatten)]
    consent: Consent,
}

impl Upgrade {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        if let Some(version) = self.to.or(self.install) {
            database.status.engine.check_version(version).map_err(Failure::usage)?;
        }
        match self.to {
            Some(version) => self.convert(database, version).await,
            None => install(&database, self.install).await,
        }
    }

    async fn convert(&self, mut database: SelectedDatabase<'_>, version: u32) -> Result<(), Failure> {
        let group = database.status.group.clone();
        if let Some(has) = database.status.version.filter(|has| *has >= version) {
            return Err(Failure::usage(format!("{group} has version {has}, and only a newer one can follow")));
        }
        database.require_postgres()?;
        database.primary()?;
        self.consent.ask(&format!("This stops {group} while a copy of its data is converted to version {version}."))?;
        if !database.status.installed_versions.contains(&version) {
            install(&database, Some(version)).await?;
            database.wait_for(|_| true).await?;
        }
        database.run(ManagerCommand::of(Operation::Upgrade(version))).await?;
        database.wait_for(|status| status.version == Some(version)).await?;
        if database.status.origin == DatabaseOrigin::Spec {
            say(format!("If the spec names the database's `version`, change it to {version} before the next deploy."));
        }
        print(&format!("{group} serves its data with version {version}. `regrow db undo` returns to the old one.\n"))
    }
}

/// Restarts the database with the newest programs, and with those of a further major version.
async fn install(database: &SelectedDatabase<'_>, further: Option<u32>) -> Result<(), Failure> {
    let status = &database.status;
    // A database that is down, or that has lost the app's data, may need these programs for its restore.
    let is_serving = status.primary.is_some() && !status.report.problems.contains_key(&DatabaseProblem::Missing);
    if status.engine == Engine::Postgres && is_serving {
        database.run(ManagerCommand::of(Operation::LogTables)).await?;
    }
    database.change(DatabaseChange::Install(further), false).await
}
