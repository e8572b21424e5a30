//! The part of this feature that runs in an agent.

use crate::client::Runs;
use crate::runner::JobRunner;
use crate::workers::Worker;
use crate::{JobsApi, api, hold, tasks};
use futures_util::FutureExt;
use regrow_agent::config::jobs::JobSettings;
use regrow_agent::{Feature, OWN_PROGRAM, Setup, Task};
use regrow_client::exit::Failure;
use regrow_logs::tasks::LogArchive;
use regrow_queue::worker;
use regrow_scheduler::instance;
use std::sync::Arc;
use std::time::Duration;

/// Starts the job server, and this node's worker if it has one. What runs of an earlier agent have left is ended first.
pub async fn start(setup: &Setup, logs: LogArchive) -> Result<Feature, Failure> {
    let agent = &setup.agent;
    let runs = Runs::open(agent.data.join("runs"), OWN_PROGRAM.into()).map_err(Failure::failed)?;
    runs.clean().await;
    let JobSettings { room, labels, drain, .. } = setup.settings.jobs.clone();
    let hold = hold::Hold::default();
    let drained = (room > 0).then(|| {
        let settings = worker::Settings { node: agent.node.clone(), labels, room, drain };
        let (queue, runner) =
            (agent.queue().clone(), Arc::new(JobRunner::new(runs, agent.secrets.clone(), Some((agent.clone(), logs)))));
        let start = move || Worker::start(&queue, settings.clone(), runner.clone());
        regrow_agent::task::spawn(hold.clone().work(start, agent.phases())).map(drop).boxed()
    });
    let hooks = |name, find: tasks::hooks::Finder| {
        Task::new(name, (agent.clone(), find), tasks::hooks::follow)
            .every(Duration::from_secs(10))
            .on_change(tasks::hooks::POLL)
    };
    let tasks = vec![
        Task::new("job-queue", agent.clone(), tasks::cluster::tend),
        hooks("hooks", instance::wanted),
        hooks("worker-hooks", |view, _| instance::wanted_on_workers(view)).on_leader(),
    ];
    let mut apis = api::apis(Arc::new(JobsApi::new(agent.clone())), Some(agent.clone()));
    apis.push(hold.api());
    Ok(Feature { tasks, apis, drained, ..Feature::default() })
}
