//! Carries out one step for one slot, and records its result.

use super::take;
use crate::client::{access, dispatch};
use crate::error::OrderError;
use crate::order::{Operation, Outcome};
use regrow_agent::Agent;
use regrow_backoff::Backoff;
use regrow_control::features::data_backup::schedule::DueStep;
use regrow_control::features::data_backup::{DataSlot, Request, StepReport, StepResult, Work, method};
use regrow_model::Name;
use regrow_model::backup::{BackupStep, DataBackup, Integrity, RepositoryAddress, Verification, short_id};
use regrow_node::clock::now;

/// The pauses before a result is offered to the store again.
pub(super) const RECORD_RETRY: Backoff = Backoff::secs(1, 10);

pub(super) async fn run(agent: Agent, due: DueStep) {
    let step = due.work.step();
    tracing::debug!("{}: step {step:?} on node/{}, in {}", due.slot.id, due.node(), due.repository.name);
    let result = match &due.work {
        Work::Take { parent } => take::run(&agent, &due, parent.clone()).await,
        Work::Verify(backup) => verify(&agent, &due, backup).await,
        Work::Prune(expired) => prune(&agent, due.node(), &due.repository, expired).await,
    };
    let result = result.unwrap_or_else(|error| failure(&error, &due.repository));
    let report = StepReport { instance: due.slot.id, app: due.slot.app, step, request: due.request, result };
    record(&agent, Request::Report(report)).await;
}

pub(super) async fn prune(
    agent: &Agent,
    node: &Name,
    repository: &RepositoryAddress,
    expired: &[String],
) -> Result<StepResult, OrderError> {
    dispatch::operate(agent, node, repository, Operation::Prune { expired: expired.to_vec() }).await?;
    Ok(StepResult::Pruned(expired.to_vec()))
}

pub(super) fn failure(error: &OrderError, repository: &RepositoryAddress) -> StepResult {
    let reason = format!("{error} (repository {} on {})", repository.name, repository.place);
    match error {
        OrderError::Damaged(_) | OrderError::RepositoryMissing => StepResult::Damaged(repository.clone(), reason),
        _ => StepResult::Failed(reason),
    }
}

/// Offers the result of a step until the store takes it. Otherwise the step would be due again at once.
pub(super) async fn record(agent: &Agent, report: Request) {
    for failures in 1.. {
        let Err(error) = access::record(agent, report.clone()).await else { return };
        tracing::debug!("cannot record the result of a backup: {error}");
        tokio::time::sleep(RECORD_RETRY.after(failures)).await;
    }
}

/// A failure to record it is repeated with the next plan.
pub(super) async fn report_overdue(agent: &Agent, slot: DataSlot, reason: String) {
    let result = StepResult::Failed(reason);
    let report = StepReport { instance: slot.id, app: slot.app, step: BackupStep::Take, request: None, result };
    if let Err(error) = access::record(agent, Request::Report(report)).await {
        tracing::debug!("cannot record a late backup: {error}");
    }
}

async fn verify(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<StepResult, OrderError> {
    let at = now();
    let title = format!("backup {} on {}", short_id(&backup.id), due.repository.place);
    let slot = due.slot.clone();
    let containers =
        agent.report(move |snapshot| method::containers(&snapshot.view, &slot.users(&snapshot.view), &slot.node));
    let containers = if backup.has_dumps() { containers.await? } else { Vec::new() };
    let operation = Operation::Verify { backup: backup.id.clone(), contents: backup.contents.clone(), containers };
    let (integrity, problem) = match dispatch::operate(agent, due.node(), &due.repository, operation).await {
        Ok(Outcome::CorruptDatabase(problem)) => (Integrity::CorruptDatabase, Some(format!("{problem} ({title})"))),
        Ok(Outcome::OnlyRead) if backup.has_dumps() => {
            return Err(OrderError::Full(format!("on {} to load its dump", due.node())));
        }
        Ok(Outcome::Done | Outcome::OnlyRead | Outcome::Taken(_)) => (Integrity::Intact, None),
        Err(error @ OrderError::Damaged(_)) => (Integrity::Damaged, Some(format!("{error} ({title})"))),
        Err(error) => return Err(error),
    };
    Ok(StepResult::Verified { backup: backup.id.clone(), verification: Verification { at, integrity }, problem })
}
