//! Watches the data of this node's instances: adopts data that has no record, and reports the disks that run out of room.

use crate::Agent;
use crate::background::{Task, Ticker};
use regrow_control::doctor::resources::data_disk_problem;
use regrow_model::Observation;
use regrow_model::condition::Subject;
use regrow_scheduler::data::survey;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);

/// Locations that a node's condition names.
const NAMED_MAX: usize = 3;

/// The problem of each location's disk.
type DiskProblems = BTreeMap<String, &'static str>;

pub(super) fn tasks(agent: &Agent) -> [Task; 2] {
    [
        Task::new("data-survey", agent.clone(), survey_data).every(PERIOD),
        Task::new("data-disks", agent.clone(), check_disks).every(PERIOD),
    ]
}

async fn survey_data(agent: Agent, mut ticker: Ticker) {
    while let Ok(checks) = agent.inspect(|reconciler| survey::wanted(reconciler.view(), reconciler.node())).await {
        for check in checks {
            let datasets = agent.world.data().survey(&check).await;
            agent.observe(Observation::DataSurveyed { instance: check.instance, datasets }).await;
        }
        ticker.tick().await;
    }
}

async fn check_disks(agent: Agent, mut ticker: Ticker) {
    let mut problems = DiskProblems::new();
    while let Ok(locations) = agent.inspect(|reconciler| survey::monitored(reconciler.view(), reconciler.node())).await
    {
        problems = disk_problems(&agent, locations, &problems).await;
        let named = problems.iter().take(NAMED_MAX);
        let sentences: Vec<String> =
            named.map(|(location, problem)| format!("the disk of {location} {problem}")).collect();
        let problem = (!sentences.is_empty()).then(|| sentences.join("; "));
        agent.report_condition(Subject::DataDisks, problem).await;
        ticker.tick().await;
    }
}

/// Missing data is no problem of a disk: the start of its instance reports that.
async fn disk_problems(agent: &Agent, locations: BTreeSet<String>, before: &DiskProblems) -> DiskProblems {
    let mut problems = DiskProblems::new();
    for location in locations {
        let Some(path) = agent.world.data().path(&location).await else { continue };
        // No time limit: each abandoned call on a hanging disk would keep a thread.
        let Ok(Ok(disk)) = regrow_node::blocking(move || regrow_node::doctor::read_disk(&path)).await else { continue };
        if let Some(problem) = data_disk_problem(disk, before.contains_key(&location)) {
            problems.insert(location, problem);
        }
    }
    problems
}
