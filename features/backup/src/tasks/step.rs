//! Carries out one step for one slot, and records its result.

use super::{claim, take, verify};
use crate::client::{access, dispatch};
use crate::error::{RepositoryError, in_repository};
use crate::order::Operation;
use regrow_agent::Agent;
use regrow_backoff::Backoff;
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::{Request, StepDetails, StepReport, StepResult};
use regrow_model::Name;
use regrow_model::backup::{BackupStep, RepositoryAddress};
use regrow_scheduler::data_slot::DataSlot;

/// The pauses before a result is offered to the store again.
pub(super) const RECORD_RETRY: Backoff = Backoff::secs(1, 10);

pub(super) async fn run(agent: Agent, due: DueStep) {
    let step = due.work.step();
    tracing::debug!("{}: step {step:?} on node/{}, in {}", due.slot.id, due.node(), due.repository.name);
    let result = carry_out(&agent, &due).await.unwrap_or_else(|error| failure(&error));
    let report = StepReport { instance: due.slot.id, app: due.slot.app, step, request: due.request, result };
    record(&agent, Request::Report(report)).await;
}

async fn carry_out(agent: &Agent, due: &DueStep) -> Result<StepResult, RepositoryError> {
    claim::check(agent, due.maintainer(), &due.repository).await?;
    match &due.work {
        StepDetails::Take { parent } => take::run(agent, due, parent.clone()).await,
        StepDetails::Verify(backup) => verify::run(agent, due, backup).await,
        StepDetails::Prune(expired) => prune(agent, due.node(), &due.repository, expired).await,
    }
}

pub(super) async fn prune(
    agent: &Agent,
    node: &Name,
    repository: &RepositoryAddress,
    expired: &[String],
) -> Result<StepResult, RepositoryError> {
    let operation = Operation::Prune { expired: expired.to_vec() };
    dispatch::operate(agent, node, repository, operation).await.map_err(in_repository(repository))?;
    Ok(StepResult::Pruned(expired.to_vec()))
}

pub(super) fn failure(error: &RepositoryError) -> StepResult {
    if error.is_damage() {
        return StepResult::Damaged(error.repository.clone(), error.to_string());
    }
    StepResult::Failed(error.to_string())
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
