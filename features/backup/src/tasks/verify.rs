//! Restores a slot's backup as a test.

use super::relay::RelayTransfer;
use crate::client::dispatch;
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::{Operation, Outcome};
use regrow_agent::Agent;
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::{StepResult, method};
use regrow_model::View;
use regrow_model::backup::{DataBackup, Integrity, RepositoryAddress, Verification, short_id};
use regrow_node::clock::now;

pub(super) async fn run(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<StepResult, RepositoryError> {
    let at = now();
    let title = format!("backup {} on {}", short_id(&backup.id), due.repository.place);
    let slot = due.slot.clone();
    let is_managed = agent.report(move |state| method::is_managed(&state.view, &slot)).await;
    let is_managed = is_managed.map_err(OrderError::from).map_err(in_repository(&due.repository))?;
    let needs_program = is_managed || backup.has_dumps();
    let restored = if needs_program { open(agent, due, backup).await } else { check_files(agent, due, backup).await };
    let (integrity, problem) = match restored {
        Ok(Outcome::CorruptDatabase(problem)) => (Integrity::CorruptDatabase, Some(format!("{problem} ({title})"))),
        Ok(Outcome::OnlyRead) if needs_program => {
            let error = OrderError::Full(format!("on {} to open its database", due.node()));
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

/// Has the program of each database open the restored data.
async fn open(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<Outcome, RepositoryError> {
    let Some(transfer) = RelayTransfer::of_step(agent, due) else {
        return open_on_node(agent, due, backup, &due.repository, &backup.id).await;
    };
    // A copy skips the content that the relay has, so it would not read the target.
    check_files(agent, due, backup).await?;
    let snapshot = transfer.download(&backup.id).await?;
    open_on_node(agent, due, backup, &transfer.relay.repository, &snapshot).await
}

/// On the control node of the repository. A dump is checked like any other file.
async fn check_files(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<Outcome, RepositoryError> {
    let mut contents = backup.contents.clone();
    contents.values_mut().for_each(|content| content.dumps.clear());
    let operation = Operation::Verify { backup: backup.id.clone(), contents, containers: Vec::new(), opener: None };
    dispatch::operate(agent, due.maintainer(), &due.repository, operation).await.map_err(in_repository(&due.repository))
}

/// On the node of the data, which also checks the files. `snapshot`: the id of the backup in that repository.
async fn open_on_node(
    agent: &Agent,
    due: &DueStep,
    backup: &DataBackup,
    repository: &RepositoryAddress,
    snapshot: &str,
) -> Result<Outcome, RepositoryError> {
    let slot = due.slot.clone();
    let snapshot = snapshot.to_owned();
    let contents = backup.contents.clone();
    let plan = move |view: &View| {
        let mut opener = None;
        if method::is_managed(view, &slot) {
            opener = Some(Box::new(method::opener(view, &slot).ok_or(OrderError::NoManager)?));
        }
        let containers = method::containers(view, &slot.users(view), &slot.node);
        Ok(Operation::Verify { backup: snapshot, contents, containers, opener })
    };
    let operation = agent.report(move |state| plan(&state.view)).await;
    let operation = operation.map_err(OrderError::from).flatten().map_err(in_repository(repository))?;
    dispatch::operate(agent, &due.slot.node, repository, operation).await.map_err(in_repository(repository))
}
