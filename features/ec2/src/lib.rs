//! The work of groups of machines that needs the network. `ec2_planner::machines` decides.
//!
//! The leader runs a task for each `group`. Each spot instance reads its own `notices`.

pub mod cli;
pub mod client;
mod policy;
mod tasks;

use regrow_agent::task::TaskSet;
use regrow_agent::{Agent, Feature, Task, Ticker};
use regrow_control::reconcile::Reconciler;
use regrow_jobs::JobsApi;
use regrow_jobs::api::Jobs;
use regrow_model::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;

/// Starts groups of machines and address pools.
pub fn start(agent: &Agent) -> Feature {
    let tasks = vec![
        Task::new("machines", agent.clone(), supervise).except_in_drills().on_change(Duration::from_millis(500)),
        Task::with_spec("address-pools", |it| &it.pools, agent.clone(), tasks::pools::run)
            .on_leader()
            .except_in_drills(),
    ];
    Feature { tasks, ..Feature::default() }
}

/// Starts the part that workers run too.
pub fn watch_notices(agent: &Agent) -> Feature {
    let task = Task::new("spot-notices", agent.clone(), tasks::notices::run).every(tasks::notices::INTERVAL);
    Feature { tasks: vec![task], ..Feature::default() }
}

/// The task of a group ends by itself with the leadership or the group.
async fn supervise(agent: Agent, mut ticker: Ticker) {
    let jobs: Arc<dyn Jobs> = Arc::new(JobsApi::new(agent.clone()));
    let (mut tasks, mut running) = (TaskSet::new(), BTreeMap::<Name, AbortHandle>::new());
    ticker.ignore_instances(true);
    while let Ok(groups) = agent.inspect(led_groups).await {
        running.retain(|_, task| !task.is_finished());
        for name in groups {
            running
                .entry(name.clone())
                .or_insert_with(|| tasks.spawn(tasks::group::run(agent.clone(), jobs.clone(), name)));
        }
        tokio::select! {
            () = ticker.tick() => {}
            never = tasks.propagate_panics() => match never {},
        }
    }
}

fn led_groups(reconciler: &Reconciler) -> BTreeSet<Name> {
    let view = reconciler.view();
    view.machine_groups.keys().chain(view.machine_states.keys()).filter(|_| reconciler.leads()).cloned().collect()
}
