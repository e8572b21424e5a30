//! The leader's loop: it starts the steps and the restores that are due, and keeps them apart.

use super::{cluster, restore, step};
use crate::client::access;
use regrow_agent::task::TaskSet;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_backup_planner::Request;
use regrow_backup_planner::cluster::next_step;
use regrow_backup_planner::restore::due_restore;
use regrow_backup_planner::schedule::{self, Schedule};
use regrow_model::backup::Restore;
use regrow_model::view::TableVersion;
use regrow_model::{CauseId, InstanceId, Name, View};
use regrow_node::clock::now;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::AbortHandle;

/// Least time between two looks at the view.
pub(crate) const GAP: Duration = Duration::from_millis(100);
/// The longest time between two plans. Changes of the nodes and of the groups are noticed only then.
const PERIOD: Duration = Duration::from_secs(10);
/// The steps that run at a time, in the cluster and on one node. The second one there lets small data pass large data.
const STEPS_MAX: usize = 16;
const STEPS_ON_NODE_MAX: usize = 2;

/// The work in progress. All of it ends when this is dropped.
#[derive(Default)]
struct Running {
    tasks: TaskSet,
    /// At most one for each slot, with the nodes that run restic for it.
    steps: BTreeMap<InstanceId, (Vec<Name>, AbortHandle)>,
    restores: BTreeMap<Name, (CauseId, AbortHandle)>,
    /// The step for the backups of the cluster itself.
    of_cluster: Option<AbortHandle>,
}

/// The tables whose changes cannot wait for the period.
type Inputs = [TableVersion; 5];

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    ticker.ignore_instances(true);
    let mut running = Running::default();
    while let Ok((inputs, wait)) = running.start_due(&agent).await {
        tokio::select! {
            Some(ended) = running.tasks.join_next() => {
                if let Err(Ok(panic)) = ended.map_err(tokio::task::JoinError::try_into_panic) {
                    std::panic::resume_unwind(panic);
                }
            }
            _ = tokio::time::timeout(wait, until_changed(&agent, &mut ticker, inputs)) => {}
        }
    }
}

impl Running {
    /// Returns the inputs of its plan, and the time until the next one.
    async fn start_due(&mut self, agent: &Agent) -> Result<(Inputs, Duration), AgentError> {
        // Before the plan, which then has the results of all that have ended.
        self.steps.retain(|_, (_, task)| !task.is_finished());
        self.restores.retain(|_, (_, task)| !task.is_finished());
        self.resume_abandoned(agent).await?;
        let look = |view: &View| (inputs(view), view.data.is_empty() && view.restores.is_empty());
        let (inputs, is_idle) = agent.inspect(move |reconciler| look(reconciler.view())).await?;
        let period = self.start_for_cluster(agent).await?.min(PERIOD);
        if is_idle {
            return Ok((inputs, period));
        }
        let plan = |view: &View| (schedule::plan(view, now()), active_restores(view), due_restore(view, now()));
        let (schedule, restores, automatic) = agent.report(move |snapshot| plan(&snapshot.view)).await?;
        if let Some(request) = automatic
            && let Err(error) = access::record(agent, Request::Restore(request)).await
        {
            tracing::debug!("cannot start the restore of a lost node's data: {error}");
        }
        let wait = schedule.recheck_at.map_or(period, |at| at.since(now()).min(period));
        self.start_restores(agent, restores);
        self.start_steps(agent, schedule).await;
        Ok((inputs, wait))
    }

    /// Returns the time until its next step.
    async fn start_for_cluster(&mut self, agent: &Agent) -> Result<Duration, AgentError> {
        if self.of_cluster.as_ref().is_some_and(|task| !task.is_finished()) {
            return Ok(PERIOD);
        }
        if !agent.inspect(|reconciler| has_target(reconciler.view())).await? {
            return Ok(PERIOD);
        }
        match agent.report(|snapshot| next_step(&snapshot.view, &snapshot.node)).await? {
            Some(due) if due.at <= now() => self.of_cluster = Some(self.tasks.spawn(cluster::run(agent.clone(), due))),
            Some(later) => return Ok(later.at.since(now())),
            None => {}
        }
        Ok(PERIOD)
    }

    /// Lets the instances start that a cancelled step or an earlier leader has stopped.
    async fn resume_abandoned(&self, agent: &Agent) -> Result<(), AgentError> {
        let stopped =
            agent.inspect(|reconciler| Vec::from_iter(reconciler.view().backup_stops.keys().cloned())).await?;
        for slot in stopped.into_iter().filter(|slot| !self.steps.contains_key(slot)) {
            if let Err(error) = access::record(agent, Request::Resume(slot.clone())).await {
                tracing::debug!("{slot}: cannot end the stop for its backup: {error}");
            }
        }
        Ok(())
    }

    fn start_restores(&mut self, agent: &Agent, restores: Vec<(Name, Restore)>) {
        for (name, wanted) in restores {
            if self.restores.get(&name).is_some_and(|(cause, _)| *cause == wanted.cause) {
                continue;
            }
            // A move is not urgent, and an aborted step leaves a lock.
            if wanted.moves_from.is_some() && wanted.instances.keys().any(|id| self.steps.contains_key(id)) {
                continue;
            }
            // A backup must not see half of a restore, and a prune must not delete its backup.
            let steps = wanted.instances.keys().filter_map(|id| self.steps.get(id)).map(|(_, task)| task);
            steps.chain(self.restores.get(&name).map(|(_, task)| task)).for_each(AbortHandle::abort);
            let task = self.tasks.spawn(restore::drive(agent.clone(), name.clone(), wanted.cause.clone()));
            self.restores.insert(name, (wanted.cause, task));
        }
    }

    async fn start_steps(&mut self, agent: &Agent, schedule: Schedule) {
        for due in schedule.due {
            let relay = due.relay.as_ref().map(|relay| &relay.node);
            let nodes = Vec::from_iter(std::iter::once(due.node()).chain(relay).cloned());
            let steps_on = |node| self.steps.values().filter(|(used, _)| used.contains(node)).count();
            let has_busy_node = nodes.iter().any(|node| steps_on(node) >= STEPS_ON_NODE_MAX);
            if self.steps.contains_key(&due.slot.id) || self.steps.len() >= STEPS_MAX || has_busy_node {
                continue;
            }
            let id = due.slot.id.clone();
            self.steps.insert(id, (nodes, self.tasks.spawn(step::run(agent.clone(), due))));
        }
        for (slot, reason) in schedule.overdue {
            step::report_overdue(agent, slot, reason).await;
        }
    }
}

async fn until_changed(agent: &Agent, ticker: &mut Ticker, known: Inputs) {
    loop {
        ticker.tick_within(PERIOD).await;
        if agent.inspect(|reconciler| inputs(reconciler.view())).await != Ok(known) {
            return;
        }
    }
}

fn inputs(view: &View) -> Inputs {
    let versions = &view.versions;
    [versions.data_backups, versions.restores, versions.data, versions.cluster, versions.cluster_backups]
}

fn has_target(view: &View) -> bool {
    let section = view.cluster.as_ref().and_then(|cluster| cluster.backups.as_ref());
    section.is_some_and(|backups| backups.to.is_some())
}

fn active_restores(view: &View) -> Vec<(Name, Restore)> {
    let active = view.restores.iter().filter(|(_, restore)| restore.is_active());
    active.map(|(name, restore)| (name.clone(), Restore::clone(restore))).collect()
}
