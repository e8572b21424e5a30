//! Makes one backup: of running instances, or in two passes with a stop between them.

use super::relay::RelayTransfer;
use super::{POLL, STOPPED_TIME_MAX, repository, snapshot};
use crate::client::access;
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::{CopyMode, TakenSnapshot};
use regrow_agent::Agent;
use regrow_backup_planner::method::BackupMethod;
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::{Request, StepResult, StopProgress};
use regrow_model::backup::DataBackup;
use regrow_model::{InstanceId, Time};
use regrow_node::clock::now;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a backup waits until it may stop its instances, as for the backup of another replica. It asks once a second.
const TURN_TIME_MAX: Duration = Duration::from_secs(300);
const TURN_POLL: Duration = Duration::from_secs(1);

/// A snapshot that is to be listed.
struct NewBackup {
    taken: TakenSnapshot,
    at: Time,
    /// Why its instances were not stopped, against their spec.
    not_stopped: Option<OrderError>,
}

/// The entry for the catalog.
struct MadeBackup {
    backup: DataBackup,
    /// See [`StepResult::Taken`].
    problem: Option<String>,
}

pub(super) async fn run(agent: &Agent, due: &DueStep, parent: Option<String>) -> Result<StepResult, RepositoryError> {
    let MadeBackup { backup, problem } = match RelayTransfer::of_step(agent, due) {
        Some(transfer) => through_relay(&transfer, due, parent.is_some()).await?,
        None => make(agent, due, parent).await.map_err(in_repository(&due.repository))?,
    };
    Ok(StepResult::Taken { repository: due.repository.clone(), backup, problem })
}

/// The instances of a worker do not wait for the target: the copy begins when they run again.
async fn through_relay(
    transfer: &RelayTransfer<'_>,
    due: &DueStep,
    target_must_exist: bool,
) -> Result<MadeBackup, RepositoryError> {
    let RelayTransfer { agent, relay, target, .. } = *transfer;
    let prepared = repository::prepare(agent, &relay.node, &relay.node, target, target_must_exist).await;
    prepared.map_err(in_repository(target))?;
    let into_relay = DueStep { repository: relay.repository.clone(), relay: None, ..due.clone() };
    let mut made = make(agent, &into_relay, relay.parent.clone()).await.map_err(in_repository(&relay.repository))?;
    made.backup.id = transfer.upload(&made.backup.id).await?;
    Ok(made)
}

async fn make(agent: &Agent, due: &DueStep, parent: Option<String>) -> Result<MadeBackup, OrderError> {
    repository::prepare(agent, due.maintainer(), due.node(), &due.repository, parent.is_some()).await?;
    let stops = method(agent, due).await?.stops;
    let made = if stops.is_empty() { live(agent, due, parent).await } else { stopped(agent, due, parent, stops).await };
    let NewBackup { taken, at, not_stopped } = made?;
    let problem = not_stopped.map(|why| format!("it cannot stop now, so its data was copied while it ran: {why}"));
    let backup = DataBackup {
        id: taken.id,
        at,
        node: due.slot.node.clone(),
        contents: taken.contents,
        changed_meanwhile: taken.changed_meanwhile,
        copied_database: None,
        is_manual: due.request.is_some(),
        precedes_loss: Default::default(),
        verification: None,
    };
    Ok(MadeBackup { backup, problem })
}

async fn method(agent: &Agent, due: &DueStep) -> Result<BackupMethod, OrderError> {
    let slot = due.slot.clone();
    Ok(agent.report(move |snapshot| BackupMethod::of(&snapshot.view, &slot)).await?)
}

async fn live(agent: &Agent, due: &DueStep, parent: Option<String>) -> Result<NewBackup, OrderError> {
    const TRIES_MAX: u32 = 3;
    let mut tries = 1;
    loop {
        let at = now();
        let mode = CopyMode::Live(method(agent, due).await?.preparation);
        match snapshot::take(agent, &due.slot, &due.repository, parent.clone(), mode).await {
            Err(OrderError::ChangingArchive) if tries < TRIES_MAX => tries += 1,
            taken => return Ok(NewBackup { taken: taken?, at, not_stopped: None }),
        }
    }
}

/// If this future is dropped or fails, the leader's loop lets the instances start again.
async fn stopped(
    agent: &Agent,
    due: &DueStep,
    parent: Option<String>,
    instances: BTreeSet<InstanceId>,
) -> Result<NewBackup, OrderError> {
    let mode = CopyMode::Plain { first_pass: None };
    let first = snapshot::take(agent, &due.slot, &due.repository, parent, mode).await?;
    snapshot::expire(agent, &due.slot, &due.repository, &first.id).await?;
    let stop = Request::Stop(due.slot.id.clone(), instances.clone());
    if let Err(why) = wait_for_turn(agent, &stop).await {
        return match live(agent, due, Some(first.id)).await {
            Ok(backup) => Ok(NewBackup { not_stopped: Some(why), ..backup }),
            Err(OrderError::RunningDatabase { engine, .. }) => {
                Err(OrderError::NotStopped { engine, why: Box::new(why) })
            }
            Err(error) => Err(error),
        };
    }

    let second_pass = async {
        until_stopped(agent, &stop, instances).await?;
        let at = now();
        let mode = CopyMode::Plain { first_pass: Some(first.began) };
        let taken = snapshot::take(agent, &due.slot, &due.repository, Some(first.id), mode).await?;
        Ok(NewBackup { taken, at, not_stopped: None })
    };
    let made = tokio::time::timeout(STOPPED_TIME_MAX, second_pass).await;
    access::record(agent, Request::Resume(due.slot.id.clone())).await?;
    made.map_err(|_| super::stopped_too_long())?
}

async fn wait_for_turn(agent: &Agent, stop: &Request) -> Result<(), OrderError> {
    let began = Instant::now();
    loop {
        match access::record(agent, stop.clone()).await {
            Err(_) if began.elapsed() < TURN_TIME_MAX => tokio::time::sleep(TURN_POLL).await,
            result => return result,
        }
    }
}

async fn until_stopped(agent: &Agent, stop: &Request, instances: BTreeSet<InstanceId>) -> Result<(), OrderError> {
    loop {
        let instances = instances.clone();
        match agent.inspect(move |reconciler| StopProgress::of(reconciler.view(), instances.iter())).await? {
            StopProgress::Unasked => access::record(agent, stop.clone()).await?,
            StopProgress::Stopping => tokio::time::sleep(POLL).await,
            StopProgress::Stopped => return Ok(()),
        }
    }
}
