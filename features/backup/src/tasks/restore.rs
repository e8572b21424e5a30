//! Leads one restore or move through its phases.

use super::relay::RelayTransfer;
use super::step::{self, RECORD_RETRY};
use super::{POLL, images, moving, repository};
use crate::client::{access, dispatch};
use crate::error::{OrderError, in_repository};
use crate::order::{FetchMode, Operation, Order};
use futures_util::future::try_join_all;
use regrow_agent::Agent;
use regrow_backup_planner::restore::{RestoreProgress, RestoreWork, next_work};
use regrow_backup_planner::{Relay, Request, StepReport};
use regrow_model::backup::{BackupPlace, BackupStep, Restore, RestorePart};
use regrow_model::{CauseId, Name, View};

/// Ends when the restore with this cause has ended, or was replaced by another.
pub(super) async fn drive(agent: Agent, name: Name, cause: CauseId) {
    let mut first_pass = None;
    let mut failures = 0;
    while let Some((restore, work)) = current(&agent, &name, &cause).await {
        if !restore.is_active() {
            return discard(&agent, &restore).await;
        }
        let progress = match work {
            None => {
                tokio::time::sleep(POLL).await;
                continue;
            }
            Some(RestoreWork::Record(progress)) => Ok(progress),
            Some(RestoreWork::Fetch) if restore.moves_from.is_some() => {
                moving::first_pass(&agent, &restore).await.map(|passes| {
                    first_pass = Some(passes);
                    RestoreProgress::Fetched
                })
            }
            // Each first pass serves once: a second pass changes the files that it describes.
            Some(RestoreWork::CatchUp) => match first_pass.take() {
                Some(first) => moving::second_pass(&agent, &restore, &first).await.map(RestoreProgress::CaughtUp),
                None => Ok(RestoreProgress::Interrupted),
            },
            Some(RestoreWork::Fetch) => {
                let parts = restore.parts.iter().map(|part| fetch(&agent, &restore, part));
                try_join_all(parts).await.map(|_| RestoreProgress::Fetched)
            }
            Some(RestoreWork::Replace) => replace(&agent, &restore).await.map(|()| RestoreProgress::Replaced),
        };
        let has_failed = progress.is_err();
        let progress = progress.unwrap_or_else(|error| RestoreProgress::Failed(error.to_string()));
        tracing::debug!("restore of {name}: {progress:?}");
        let recorded = access::record(&agent, Request::Advance(name.clone(), cause.clone(), progress)).await;
        if recorded.is_err() || has_failed && restore.holds_instances() {
            failures += 1;
            tokio::time::sleep(RECORD_RETRY.after(failures)).await;
        }
    }
}

async fn current(agent: &Agent, name: &Name, cause: &CauseId) -> Option<(Restore, Option<RestoreWork>)> {
    let name = name.clone();
    let cause = cause.clone();
    let read = move |view: &View| {
        let restore = view.restores.get(&name).filter(|restore| restore.cause == cause)?;
        Some((Restore::clone(restore), next_work(view, restore)))
    };
    agent.inspect(move |reconciler| read(reconciler.view())).await.ok()?
}

async fn fetch(agent: &Agent, restore: &Restore, part: &RestorePart) -> Result<(), OrderError> {
    let wanted = part.clone();
    if let Some(relay) = agent.report(move |snapshot| Relay::for_restore(&snapshot.view, &wanted)).await? {
        return fetch_through_relay(agent, restore, part, &relay).await;
    }
    if let BackupPlace::Node(holder) = &part.repository.place {
        repository::prepare(agent, holder, &part.node, &part.repository, true).await?;
    }
    unpack(agent, restore, part).await
}

/// A damaged relay is recorded, so that the next attempt gets a new one.
async fn fetch_through_relay(
    agent: &Agent,
    restore: &Restore,
    part: &RestorePart,
    relay: &Relay,
) -> Result<(), OrderError> {
    let transfer = RelayTransfer { agent, worker: &part.node, relay, target: &part.repository };
    let fetched = async {
        let backup = transfer.download(&part.backup).await?;
        let from_relay = RestorePart { repository: relay.repository.clone(), backup, ..part.clone() };
        unpack(agent, restore, &from_relay).await.map_err(in_repository(&relay.repository))
    };
    match fetched.await {
        Ok(()) => Ok(()),
        Err(failure) if failure.is_damage() && failure.repository == relay.repository => {
            let report = StepReport {
                instance: part.instance.clone(),
                app: relay.app.clone(),
                step: BackupStep::Take,
                request: None,
                result: step::failure(&failure),
            };
            access::record(agent, Request::Report(report)).await?;
            Err(OrderError::RelayDamaged(relay.node.clone()))
        }
        Err(failure) => Err(failure.error),
    }
}

async fn unpack(agent: &Agent, restore: &Restore, part: &RestorePart) -> Result<(), OrderError> {
    let mut containers = Vec::new();
    if part.contents.values().any(|content| !content.dumps.is_empty()) {
        containers = images::pull(agent, restore, &part.node).await?;
    }
    let operation = Operation::Fetch {
        backup: part.backup.clone(),
        contents: part.contents.clone(),
        suffix: restore.replaced_suffix(),
        containers,
        mode: FetchMode::Fresh,
    };
    dispatch::operate(agent, &part.node, &part.repository, operation).await.map(drop)
}

async fn replace(agent: &Agent, restore: &Restore) -> Result<(), OrderError> {
    for part in &restore.parts {
        let order = Order::Replace {
            contents: part.contents.clone(),
            suffix: restore.replaced_suffix(),
            markers: part.markers.clone(),
        };
        dispatch::send(agent, &part.node, order).await?;
    }
    Ok(())
}

/// If this fails, the next restore of the same data removes the folders.
async fn discard(agent: &Agent, restore: &Restore) {
    for part in &restore.parts {
        if let Err(error) = dispatch::send(agent, &part.node, Order::Discard { contents: part.contents.clone() }).await
        {
            tracing::warn!("{}: cannot remove the temporary files of its restore: {error}", part.instance);
        }
    }
}
