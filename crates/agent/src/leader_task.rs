//! A task that runs with a part of the spec, usually only on the leader.

use super::Handle;
use super::task::TaskSet;
use regrow_control::reconcile::Reconciler;
use regrow_model::desired::Cluster;
use std::sync::Arc;
use std::time::Duration;

/// Time between two looks at the leadership and the spec.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs `task` while this agent leads. It is restarted when its `section` of the spec changes, or the cluster's name or
/// folder.
pub(super) async fn run<S: PartialEq, F: Future<Output = ()> + Send + 'static>(
    agent: Handle,
    section: fn(&Cluster) -> &S,
    task: impl Fn(Arc<Cluster>) -> F,
) {
    run_while(agent, Reconciler::leads, section, task).await;
}

/// The same under another condition than leadership. When the agent's loop ends, it returns the task, which still runs.
pub(super) async fn run_while<S: PartialEq, F: Future<Output = ()> + Send + 'static>(
    agent: Handle,
    condition: fn(&Reconciler) -> bool,
    section: fn(&Cluster) -> &S,
    task: impl Fn(Arc<Cluster>) -> F,
) -> TaskSet {
    let (mut running, mut current) = (TaskSet::new(), None::<Arc<Cluster>>);
    while let Ok(wanted) = agent.look(move |it| it.view().cluster.clone().filter(|_| condition(it))).await {
        let is_same = current
            .as_ref()
            .zip(wanted.as_ref())
            .is_some_and(|(old, new)| old.name == new.name && old.root == new.root && section(old) == section(new));
        if !is_same {
            running.shutdown().await;
            current = wanted.map(|cluster| cluster.value);
            if let Some(cluster) = &current {
                running.spawn(task(cluster.clone()));
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
    running
}
