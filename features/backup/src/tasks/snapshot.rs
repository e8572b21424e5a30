//! Has a node make a snapshot of a slot's data, and checks its report.

use super::repository;
use crate::client::{access, dispatch};
use crate::error::OrderError;
use crate::order::{CopyMode, Operation, Order, Outcome, TakenSnapshot};
use regrow_agent::Agent;
use regrow_backup_planner::{Request, TemporarySnapshot};
use regrow_model::backup::{BackupContent, DatabaseFolder, RepositoryAddress};
use regrow_scheduler::data_slot::DataSlot;
use std::path::{Component, Path};

const SNAPSHOT_ID_LENGTH: usize = 64;

/// A worker's word counts only for the sizes and the dumps. The id becomes an argument of restic on a control node.
pub(super) async fn take(
    agent: &Agent,
    slot: &DataSlot,
    repository: &RepositoryAddress,
    parent: Option<String>,
    mode: CopyMode,
) -> Result<TakenSnapshot, OrderError> {
    check_data(agent, slot).await?;
    let operation = Operation::Take { sources: slot.sources.clone(), parent, mode, tag: None };
    let mut outcome = dispatch::operate(agent, &slot.node, repository, operation.clone()).await;
    // A prune that was killed has left its lock.
    if matches!(outcome, Err(OrderError::Locked)) {
        dispatch::operate(agent, repository.maintainer(&slot.node), repository, Operation::Unlock).await?;
        outcome = dispatch::operate(agent, &slot.node, repository, operation).await;
    }
    if matches!(outcome, Err(OrderError::Full(_))) {
        repository::free_unused_room(agent, repository.maintainer(&slot.node), repository).await;
    }
    let taken = match outcome? {
        Outcome::Taken(taken) if is_valid(&taken) => taken,
        _ => return Err(OrderError::Node { node: slot.node.clone(), why: "it names no snapshot".to_owned() }),
    };
    if let Some(first) = &taken.replaces {
        expire(agent, slot, repository, first).await?;
    }
    if let Some(flaw) = taken.flaw {
        expire(agent, slot, repository, &taken.id).await?;
        return Err(flaw);
    }
    let contents = slot.sources.iter().filter_map(|source| {
        let reported = taken.contents.get(&source.location)?.clone();
        Some((source.location.clone(), BackupContent { path: source.path.clone(), user: source.user, ..reported }))
    });
    Ok(TakenSnapshot { contents: contents.collect(), ..taken })
}

/// Has the next prune delete a snapshot that is no backup.
pub(super) async fn expire(
    agent: &Agent,
    slot: &DataSlot,
    repository: &RepositoryAddress,
    id: &str,
) -> Result<(), OrderError> {
    let snapshot = TemporarySnapshot {
        instance: slot.id.clone(),
        app: slot.app.clone(),
        repository: repository.clone(),
        id: id.to_owned(),
    };
    access::record(agent, Request::Expire(snapshot)).await
}

async fn check_data(agent: &Agent, slot: &DataSlot) -> Result<(), OrderError> {
    let checked = slot.clone();
    let expected = agent.report(move |snapshot| checked.expected_data(&snapshot.view)).await?;
    dispatch::send(agent, &slot.node, Order::CheckData { instance: slot.id.clone(), expected }).await.map(drop)
}

fn is_valid(taken: &TakenSnapshot) -> bool {
    let is_id = |id: &String| id.len() == SNAPSHOT_ID_LENGTH && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let stays_inside =
        |dump: &DatabaseFolder| Path::new(&dump.folder).components().all(|part| matches!(part, Component::Normal(_)));
    is_id(&taken.id)
        && taken.replaces.iter().all(is_id)
        && taken.contents.values().flat_map(|content| &content.dumps).all(stays_inside)
}
