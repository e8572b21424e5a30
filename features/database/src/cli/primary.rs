//! The commands that give a database another primary.

use super::selected::{ManagerCommand, SelectedDatabase};
use super::{Consent, DatabaseChoice};
use crate::operation::Operation;
use clap::Args;
use regrow_client::exit::Failure;
use regrow_model::InstanceId;

/// Make a replica the primary
///
/// No commit is lost. The app's connections are closed, and new ones wait for a few seconds.
///
/// Examples:
///   regrow db switchover
///   regrow db switchover --to shop-db-2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Switchover {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// Prefer this replica of a PostgreSQL
    #[arg(long, value_name = "INSTANCE")]
    to: Option<InstanceId>,
}

/// Force a new primary for a PostgreSQL that has lost its own for good
///
/// A replica takes over by itself only if it surely has all acknowledged commits. If none does, bring back one of
/// the lost machines. If you cannot, this promotes the replica with the most data. Commits that only the lost
/// machines have are then lost, also if they return.
///
/// Examples:
///   regrow db promote
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Promote {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    #[command(flatten)]
    consent: Consent,
}

impl Switchover {
    pub(super) async fn run(&self, mut database: SelectedDatabase<'_>) -> Result<(), Failure> {
        let old = database.primary()?.clone();
        if database.status.size == 1 {
            return Err(Failure::usage(format!("{} has only one instance", old.group)));
        }
        let is_replica = |instance: &InstanceId| *instance != old && database.status.reachable.contains(instance);
        if !database.status.reachable.iter().any(is_replica) {
            return Err(Failure::usage(format!("{} has no replica that responds", old.group)));
        }
        let mut command = ManagerCommand::of(Operation::Switchover(old.clone()));
        match &self.to {
            Some(new) if is_replica(new) => command.arguments.extend(["--prefer".to_owned(), new.to_string()]),
            Some(new) => return Err(Failure::usage(format!("{new} is not a replica of {old} that responds"))),
            None => {}
        }
        database.run(command).await?;
        database.wait_for(|status| status.primary.as_ref() != Some(&old)).await
    }
}

impl Promote {
    pub(super) async fn run(&self, mut database: SelectedDatabase<'_>) -> Result<(), Failure> {
        database.require_postgres()?;
        let group = &database.status.group;
        let loss = "Commits that only the other instances have are lost for good.";
        self.consent.ask(&format!("This makes a replica of {group} its primary. {loss}"))?;
        database.run(ManagerCommand::of(Operation::Promote)).await?;
        database.wait_for(|status| status.primary.as_ref().is_some_and(|new| status.reachable.contains(new))).await
    }
}
