//! Reports the problems of this node to the cluster.

use crate::Agent;
use crate::background::{Task, Ticker};
use regrow_control::doctor::resources::disk_problem;
use regrow_model::Observation;
use regrow_model::condition::Subject;
use std::time::Duration;

/// Time between two checks of the disk. A start that fails on a full disk moves its instance sooner.
const PERIOD: Duration = Duration::from_secs(5);

impl Agent {
    /// Records the problem with a part of this node, or that there is none. Writes only if that is news.
    pub async fn report_condition(&self, subject: Subject, problem: Option<String>) {
        let wanted = problem.clone();
        let is_news = self.inspect(move |it| {
            it.view().conditions.get(it.node()).and_then(|condition| condition.problem(subject)) != wanted.as_deref()
        });
        if is_news.await == Ok(true) {
            self.observe(Observation::Examined { subject, problem }).await;
        }
    }
}

pub(super) fn task(agent: &Agent) -> Task {
    Task::new("disk", agent.clone(), check_disk).every(PERIOD)
}

async fn check_disk(agent: Agent, mut ticker: Ticker) {
    let mut problem = None;
    loop {
        if let Ok(disk) = regrow_node::doctor::disk(agent.data.clone()).await {
            problem = disk_problem(disk, problem.is_some());
            agent.report_condition(Subject::Disk, problem.map(str::to_owned)).await;
        }
        ticker.tick().await;
    }
}
