//! Lets only one cluster write to a target. A restored cluster creates a repository there, which stops all earlier ones.

use crate::client::dispatch;
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::Operation;
use regrow_agent::Agent;
use regrow_backup_planner::cluster::{claim_repository, generation};
use regrow_model::Name;
use regrow_model::backup::{BackupPlace, RepositoryAddress};
use tokio::sync::Mutex;

/// The claim that this agent has seen at its target. Its lock also lets only one step create it.
static OWN_CLAIM: Mutex<Option<RepositoryAddress>> = Mutex::const_new(None);

/// Runs before each step. `node`: a control node that reaches the repository.
pub(super) async fn check(agent: &Agent, node: &Name, repository: &RepositoryAddress) -> Result<(), RepositoryError> {
    match repository.place {
        BackupPlace::Node(_) => Ok(()),
        BackupPlace::Offsite(_) => {
            check_target(agent, node, &repository.place).await.map_err(in_repository(repository))
        }
    }
}

async fn check_target(agent: &Agent, node: &Name, place: &BackupPlace) -> Result<(), OrderError> {
    let own = agent.inspect(|reconciler| generation(reconciler.view())).await?;
    let claim = |generation| RepositoryAddress { place: place.clone(), name: claim_repository(generation) };
    let open = |must_exist| Operation::Prepare { must_exist, worker_password: None };
    match dispatch::operate(agent, node, &claim(own + 1), open(true)).await {
        Err(OrderError::RepositoryMissing) => {}
        Ok(_) | Err(OrderError::Damaged(_)) => return Err(OrderError::Superseded),
        Err(error) => return Err(error),
    }
    let mut known = OWN_CLAIM.lock().await;
    if own > 0 && *known != Some(claim(own)) {
        match dispatch::operate(agent, node, &claim(own), open(false)).await {
            // A claim has no content, so a damaged one still counts.
            Ok(_) | Err(OrderError::Damaged(_)) => *known = Some(claim(own)),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
