//! Prepares a repository for the node that is to use it, and cleans up after that node.

use crate::client::{access, dispatch};
use crate::error::OrderError;
use crate::order::Operation;
use regrow_agent::Agent;
use regrow_model::Name;
use regrow_model::backup::RepositoryAddress;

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

/// The part that a snapshot has written before it ran out of room would keep the disk nearly full.
pub(super) async fn free_unused_room(agent: &Agent, maintainer: &Name, repository: &RepositoryAddress) {
    let operation = Operation::Prune { expired: Vec::new() };
    if let Err(error) = dispatch::operate(agent, maintainer, repository, operation).await {
        tracing::warn!("repository {}: cannot delete the files of an unfinished snapshot: {error}", repository.name);
    }
}
