//! Restores a slot's backup as a test.

use super::relay::RelayTransfer;
use crate::client::dispatch;
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::{Operation, Outcome};
use regrow_agent::Agent;
use regrow_control::features::data_backup::schedule::DueStep;
use regrow_control::features::data_backup::{StepResult, method};
use regrow_model::View;
use regrow_model::backup::{DataBackup, Integrity, RepositoryAddress, Verification, short_id};
use regrow_node::clock::now;

pub(super) async fn run(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<StepResult, RepositoryError> {
    let at = now();
    let title = format!("backup {} on {}", short_id(&backup.id), due.repository.place);
    let (integrity, problem) = match restore(agent, due, backup).await {
        Ok(Outcome::CorruptDatabase(problem)) => (Integrity::CorruptDatabase, Some(format!("{problem} ({title})"))),
        Ok(Outcome::OnlyRead) if backup.has_dumps() => {
            let error = OrderError::Full(format!("on {} to load its dump", due.node()));
            return Err(in_repository(&due.repository)(error));
        }
        Ok(Outcome::Done | Outcome::OnlyRead | Outcome::Taken(_) | Outcome::Copied(_)) => (Integrity::Intact, None),
        Err(RepositoryError { repository, error: error @ OrderError::Damaged(_) }) if repository == due.repository => {
            (Integrity::Damaged, Some(format!("{error} ({title})")))
        }
        Err(error) => return Err(error),
    };
    Ok(StepResult::Verified { backup: backup.id.clone(), verification: Verification { at, integrity }, problem })
}

async fn restore(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<Outcome, RepositoryError> {
    if !backup.has_dumps() {
        return check_files(agent, due, backup).await;
    }
    let Some(transfer) = RelayTransfer::of_step(agent, due) else {
        return load_dumps(agent, due, backup, &due.repository, &backup.id).await;
    };
    // A copy skips the content that the relay has, so it would not read the target.
    check_files(agent, due, backup).await?;
    let snapshot = transfer.download(&backup.id).await?;
    load_dumps(agent, due, backup, &transfer.relay.repository, &snapshot).await
}

/// On the control node of the repository. A dump is checked like any other file.
async fn check_files(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<Outcome, RepositoryError> {
    let mut contents = backup.contents.clone();
    contents.values_mut().for_each(|content| content.dumps.clear());
    let operation = Operation::Verify { backup: backup.id.clone(), contents, containers: Vec::new() };
    dispatch::operate(agent, due.maintainer(), &due.repository, operation).await.map_err(in_repository(&due.repository))
}

/// On the node of the data, which also checks the files. `snapshot`: the id of the backup in that repository.
async fn load_dumps(
    agent: &Agent,
    due: &DueStep,
    backup: &DataBackup,
    repository: &RepositoryAddress,
    snapshot: &str,
) -> Result<Outcome, RepositoryError> {
    let slot = due.slot.clone();
    let of_slot = move |view: &View| method::containers(view, &slot.users(view), &slot.node);
    let containers = agent.report(move |state| of_slot(&state.view)).await;
    let containers = containers.map_err(OrderError::from).map_err(in_repository(repository))?;
    let operation = Operation::Verify { backup: snapshot.to_owned(), contents: backup.contents.clone(), containers };
    dispatch::operate(agent, &due.slot.node, repository, operation).await.map_err(in_repository(repository))
}
