//! Carries out one step for the backups of the cluster itself, and records its result.

use super::{claim, repository, step};
use crate::client::{access, dispatch};
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::{Operation, Order, Outcome};
use regrow_agent::Agent;
use regrow_backup_planner::cluster::ClusterStep;
use regrow_backup_planner::{Request, StepDetails, StepResult};
use regrow_model::backup::{DataBackup, Integrity, Verification};
use regrow_node::clock::now;

pub(super) async fn run(agent: Agent, due: ClusterStep) {
    tracing::debug!("cluster: step {:?} on node/{}, in {}", due.work.step(), due.node, due.repository.name);
    let result = carry_out(&agent, &due).await.unwrap_or_else(|error| step::failure(&error));
    step::record(&agent, Request::ReportOfCluster(due, result)).await;
}

async fn carry_out(agent: &Agent, due: &ClusterStep) -> Result<StepResult, RepositoryError> {
    claim::check(agent, &due.node, &due.repository).await?;
    match &due.work {
        StepDetails::Take { parent } => take(agent, due, parent.clone()).await.map_err(in_repository(&due.repository)),
        StepDetails::Verify(backup) => verify(agent, due, backup).await.map_err(in_repository(&due.repository)),
        StepDetails::Prune(expired) => step::prune(agent, &due.node, &due.repository, expired).await,
    }
}

async fn take(agent: &Agent, due: &ClusterStep, parent: Option<String>) -> Result<StepResult, OrderError> {
    repository::prepare(agent, &due.node, &due.node, &due.repository, parent.is_some()).await?;
    let at = now();
    let access = access::of_node(agent, &due.node, &due.repository).await?;
    let order = Order::TakeCluster { access, parent, revision: due.revision };
    let Outcome::Taken(taken) = dispatch::send(agent, &due.node, order).await? else {
        return Err(OrderError::Node { node: due.node.clone(), why: "it names no snapshot".to_owned() });
    };
    let backup = DataBackup {
        id: taken.id,
        at,
        node: due.node.clone(),
        contents: taken.contents,
        changed_meanwhile: false,
        copied_database: None,
        is_manual: due.request.is_some(),
        precedes_loss: Default::default(),
        verification: None,
    };
    Ok(StepResult::Taken { repository: due.repository.clone(), backup, problem: None })
}

/// The snapshot of the store was read completely before it was backed up, so the hashes of the files are enough.
async fn verify(agent: &Agent, due: &ClusterStep, backup: &DataBackup) -> Result<StepResult, OrderError> {
    let at = now();
    let operation = Operation::Verify {
        backup: backup.id.clone(),
        contents: backup.contents.clone(),
        containers: Vec::new(),
        opener: None,
    };
    let (integrity, problem) = match dispatch::operate(agent, &due.node, &due.repository, operation).await {
        Ok(_) => (Integrity::Intact, None),
        Err(error @ OrderError::Damaged(_)) => (Integrity::Damaged, Some(error.to_string())),
        Err(error) => return Err(error),
    };
    Ok(StepResult::Verified { backup: backup.id.clone(), verification: Verification { at, integrity }, problem })
}
