//! Carries out one step for one slot, and records its result.

use crate::client::{access, dispatch};
use crate::error::OrderError;
use crate::order::{Contents, Operation, Outcome};
use regrow_agent::Agent;
use regrow_control::features::data_backup::schedule::{DueStep, Work};
use regrow_control::features::data_backup::{DataSlot, Request, StepReport, StepResult};
use regrow_model::Name;
use regrow_model::backup::{
    BackupContent, BackupStep, DataBackup, Integrity, RepositoryAddress, Verification, short_id,
};
use regrow_node::clock::now;
use std::time::Duration;

/// The pause before a result is offered to the store again.
pub(super) const RECORD_RETRY: Duration = Duration::from_secs(2);
const SNAPSHOT_ID_LENGTH: usize = 64;

pub(super) async fn run(agent: Agent, due: DueStep) {
    let step = due.work.step();
    tracing::debug!("{}: step {step:?} on node/{}, in {}", due.slot.id, due.node(), due.repository.name);
    let result = match &due.work {
        Work::Take { parent } => take(&agent, &due, parent.clone()).await,
        Work::Verify(backup) => verify(&agent, &due, backup).await,
        Work::Prune(expired) => {
            let operation = Operation::Prune { expired: expired.clone() };
            let pruned = dispatch::operate(&agent, due.node(), &due.repository, operation).await;
            pruned.map(|_| StepResult::Pruned(expired.clone()))
        }
    };
    let result = result.unwrap_or_else(|error| {
        let reason = format!("{error} (repository {} on {})", due.repository.name, due.repository.place);
        match error {
            OrderError::Damaged(_) | OrderError::RepositoryMissing => {
                StepResult::Damaged(due.repository.clone(), reason)
            }
            _ => StepResult::Failed(reason),
        }
    });
    let report = StepReport { instance: due.slot.id, app: due.slot.app, step, request: due.request, result };
    // Otherwise the step would be due again at once.
    while let Err(error) = access::record(&agent, Request::Report(report.clone())).await {
        tracing::debug!("{}: cannot record the result of a backup: {error}", report.instance);
        tokio::time::sleep(RECORD_RETRY).await;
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

/// Makes sure that a node can open a repository. A worker needs a password of its own there.
pub(super) async fn prepare(
    agent: &Agent,
    maintainer: &Name,
    user: &Name,
    repository: &RepositoryAddress,
    must_exist: bool,
) -> Result<(), OrderError> {
    let is_worker = access::is_worker(agent, user).await?;
    if must_exist && !is_worker {
        return Ok(());
    }
    let key = access::recovery_key(agent).await?;
    let worker_password = is_worker.then(|| access::worker_password(&key, repository));
    dispatch::operate(agent, maintainer, repository, Operation::Prepare { must_exist, worker_password }).await.map(drop)
}

async fn take(agent: &Agent, due: &DueStep, parent: Option<String>) -> Result<StepResult, OrderError> {
    prepare(agent, due.maintainer(), due.node(), &due.repository, parent.is_some()).await?;
    let at = now();
    let operation = Operation::Take { sources: due.slot.sources.clone(), parent };
    let outcome = dispatch::operate(agent, due.node(), &due.repository, operation).await;
    if matches!(outcome, Err(OrderError::Full(_))) {
        free_unused_room(agent, due).await;
    }
    // A worker's word counts only for the sizes. The id becomes an argument of restic on a control node.
    let (id, reported, changed_meanwhile) = match outcome? {
        Outcome::Taken { id, contents, changed_meanwhile } if is_snapshot_id(&id) => (id, contents, changed_meanwhile),
        _ => return Err(OrderError::Node { node: due.node().clone(), why: "it names no snapshot".to_owned() }),
    };
    let contents = due.slot.sources.iter().filter_map(|source| {
        let content =
            BackupContent { path: source.path.clone(), user: source.user, ..reported.get(&source.location)?.clone() };
        Some((source.location.clone(), content))
    });
    let backup = DataBackup {
        id,
        at,
        node: due.slot.node.clone(),
        contents: Contents::from_iter(contents),
        changed_meanwhile,
        is_manual: due.request.is_some(),
        precedes_loss: Default::default(),
        verification: None,
    };
    Ok(StepResult::Taken(due.repository.clone(), backup))
}

/// The part that a backup has written before it ran out of room would keep the disk nearly full.
async fn free_unused_room(agent: &Agent, due: &DueStep) {
    let operation = Operation::Prune { expired: Vec::new() };
    if let Err(error) = dispatch::operate(agent, due.maintainer(), &due.repository, operation).await {
        tracing::warn!("{}: cannot delete the files of its unfinished backup: {error}", due.slot.id);
    }
}

async fn verify(agent: &Agent, due: &DueStep, backup: &DataBackup) -> Result<StepResult, OrderError> {
    let at = now();
    let title = format!("backup {} on {}", short_id(&backup.id), due.repository.place);
    let operation = Operation::Verify { backup: backup.id.clone(), bytes: backup.bytes() };
    let (integrity, problem) = match dispatch::operate(agent, due.node(), &due.repository, operation).await {
        Ok(Outcome::CorruptDatabase(why)) => {
            let problem =
                format!("a SQLite database is corrupt; repair it, or restore an earlier backup: {why} ({title})");
            (Integrity::CorruptDatabase, Some(problem))
        }
        Ok(Outcome::Done | Outcome::Taken { .. }) => (Integrity::Intact, None),
        Err(error @ OrderError::Damaged(_)) => (Integrity::Damaged, Some(format!("{error} ({title})"))),
        Err(error) => return Err(error),
    };
    Ok(StepResult::Verified { backup: backup.id.clone(), verification: Verification { at, integrity }, problem })
}

fn is_snapshot_id(id: &str) -> bool {
    id.len() == SNAPSHOT_ID_LENGTH && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}
