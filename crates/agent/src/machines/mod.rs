//! The work of groups of machines that needs the network. `control::features::machines` decides.
//!
//! The leader runs a task for each `group`. Each spot instance reads its own `notices`.

mod calls;
mod group;
mod notices;

use super::Handle;
use super::task::TaskSet;
use regrow_api::jobs::Jobs;
use regrow_control::reconcile::Reconciler;
use regrow_model::Name;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;

/// Time between two looks at the leadership and the groups.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn start(agent: &Handle, jobs: Arc<dyn Jobs>, tasks: &mut TaskSet) {
    tasks.spawn(supervise(agent.clone(), jobs));
    tasks.spawn(notices::run(agent.clone()));
}

/// The task of a group ends by itself with the leadership or the group.
async fn supervise(agent: Handle, jobs: Arc<dyn Jobs>) {
    let (mut tasks, mut running) = (TaskSet::new(), BTreeMap::<Name, AbortHandle>::new());
    while let Ok(groups) = agent.look(led_groups).await {
        while tasks.try_join_next().is_some() {}
        running.retain(|_, task| !task.is_finished());
        for name in groups {
            running.entry(name.clone()).or_insert_with(|| tasks.spawn(group::run(agent.clone(), jobs.clone(), name)));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn led_groups(reconciler: &Reconciler) -> BTreeSet<Name> {
    let view = reconciler.view();
    view.machine_groups.keys().chain(view.machine_states.keys()).filter(|_| reconciler.leads()).cloned().collect()
}
