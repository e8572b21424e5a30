//! The two passes of a move. Each makes a snapshot on the old node, and unpacks it on the new one.

use super::{STOPPED_TIME_MAX, images, repository, snapshot};
use crate::client::dispatch;
use crate::error::OrderError;
use crate::order::{CopyMode, FetchMode, Operation, TakenSnapshot};
use futures_util::future::try_join_all;
use regrow_agent::Agent;
use regrow_backup_planner::restore::source_of;
use regrow_model::backup::{Restore, RestorePart};
use regrow_node::clock::now;
use regrow_scheduler::data_slot::DataSlot;
use std::collections::BTreeSet;

/// The result of the first pass for one part.
pub(super) struct FirstPass {
    slot: DataSlot,
    taken: TakenSnapshot,
}

/// Copies the data while its instances run. The result has the order of the parts.
pub(super) async fn first_pass(agent: &Agent, restore: &Restore) -> Result<Vec<FirstPass>, OrderError> {
    for node in BTreeSet::from_iter(restore.instances.values()) {
        images::pull(agent, restore, node).await?;
    }
    let mut passes = Vec::new();
    // One after the other, because the instances need the disk too.
    for part in &restore.parts {
        let planned = part.clone();
        let source = agent.report(move |snapshot| source_of(&snapshot.view, &planned)).await?;
        let (slot, parent) = source.ok_or_else(|| OrderError::DataChanged(part.instance.clone()))?;
        let maintainer = part.repository.maintainer(&slot.node);
        repository::prepare(agent, maintainer, &slot.node, &part.repository, parent.is_some()).await?;
        repository::prepare(agent, maintainer, &part.node, &part.repository, true).await?;
        let taken =
            snapshot::take(agent, &slot, &part.repository, parent, CopyMode::Plain { first_pass: None }).await?;
        snapshot::expire(agent, &slot, &part.repository, &taken.id).await?;
        fetch(agent, restore, part, &taken, FetchMode::Fresh).await?;
        passes.push(FirstPass { slot, taken });
    }
    Ok(passes)
}

/// Copies the changes since the first pass. Returns the parts that are ready to be put in place.
pub(super) async fn second_pass(
    agent: &Agent,
    restore: &Restore,
    first: &[FirstPass],
) -> Result<Vec<RestorePart>, OrderError> {
    let parts = restore.parts.iter().zip(first).map(|(part, first)| catch_up(agent, restore, part, first));
    tokio::time::timeout(STOPPED_TIME_MAX, try_join_all(parts)).await.map_err(|_| super::stopped_too_long())?
}

async fn catch_up(
    agent: &Agent,
    restore: &Restore,
    part: &RestorePart,
    first: &FirstPass,
) -> Result<RestorePart, OrderError> {
    let taken_at = now();
    let mode = CopyMode::Plain { first_pass: Some(first.taken.began) };
    let taken = snapshot::take(agent, &first.slot, &part.repository, Some(first.taken.id.clone()), mode).await?;
    snapshot::expire(agent, &first.slot, &part.repository, &taken.id).await?;
    if taken.changed_meanwhile {
        return Err(OrderError::StillWritten);
    }
    let mode = if taken.has_backdated_files {
        FetchMode::UpdateByContent
    } else {
        FetchMode::UpdateByTime { first_pass: first.taken.began }
    };
    fetch(agent, restore, part, &taken, mode).await?;
    Ok(RestorePart { backup: taken.id, taken_at, contents: taken.contents, ..part.clone() })
}

async fn fetch(
    agent: &Agent,
    restore: &Restore,
    part: &RestorePart,
    taken: &TakenSnapshot,
    mode: FetchMode,
) -> Result<(), OrderError> {
    let operation = Operation::Fetch {
        backup: taken.id.clone(),
        contents: taken.contents.clone(),
        suffix: restore.replaced_suffix(),
        containers: Vec::new(),
        mode,
    };
    dispatch::operate(agent, &part.node, &part.repository, operation).await.map(drop)
}
