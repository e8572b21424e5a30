//! The part of this feature that runs in an agent.

use crate::context::{Context, Snapshot, Task};
use crate::tasks::sites::ErringRoutes;
use crate::{api, doctor, tasks, wire};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use regrow_agent::task::TaskSet;
use regrow_agent::{Feature, Ticker, source};
use regrow_api::AgentError;
use regrow_model::app::Source;
use regrow_model::{CauseId, Name};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Least time between two snapshots. Each step of a release waits for one.
const GAP: Duration = Duration::from_millis(20);
/// Longest time between two snapshots in a cluster with deploys.
const TICK: Duration = Duration::from_millis(200);
const IDLE_TICK: Duration = Duration::from_secs(60);

/// The tasks of one deploy. They start again when its settings or the leadership change.
struct Running {
    settings: CauseId,
    leads: bool,
    tasks: TaskSet<Option<()>>,
}

/// The part of apps from git that another feature provides.
pub trait GitSource: Send + Sync {
    /// Starts the leader's tasks for such an app. One of them runs [`tasks::builder::run`].
    fn spawn(self: Arc<Self>, task: &Task, tasks: &mut TaskSet<Option<()>>);

    /// Previews the deploy of a revision. Default: the head of the branch. `Unavailable`: it cannot be fetched.
    fn diff(&self, app: Name, revision: wire::Revision) -> BoxFuture<'_, Result<wire::Diff, AgentError>>;

    /// The app was removed.
    fn forget(&self, app: &Name);
}

/// Starts the apps.
pub fn start(context: Arc<Context>, git: Arc<dyn GitSource>, erring: ErringRoutes) -> Feature {
    let backend = api::http::Backend { deploys: context.clone(), git: git.clone(), agent: context.agent.clone() };
    context.all_blobs().for_each(|blobs| blobs.remove_incoming());
    context.layers.remove_incoming();
    let apis = [api::apps::api, api::apps::api_for_workers, api::http::api];
    let apis = apis.iter().filter(|_| !context.agent.is_worker()).map(|api| api(backend.clone()));
    let apis = apis.chain([api::node_builds::api(backend.clone())]).collect();
    Feature {
        flush: Some(Box::pin(tasks::cleanup::unmount_sandboxes(context.clone()))),
        findings: source(context.agent.clone(), doctor::findings),
        tasks: vec![
            regrow_agent::Task::new("uploads", context.clone(), tasks::uploads::run).every(tasks::uploads::PERIOD),
            regrow_agent::Task::new("release-clean-up", context.clone(), tasks::cleanup::run)
                .every(tasks::cleanup::PERIOD),
            regrow_agent::Task::new("unused-variables", context.agent.clone(), tasks::variables::run)
                .every(tasks::variables::PERIOD)
                .on_leader(),
            regrow_agent::Task::new("failing-sites", (context.agent.clone(), erring), tasks::sites::run)
                .every(tasks::sites::PERIOD)
                .on_leader(),
            regrow_agent::Task::new("disk-reserve", context.clone(), tasks::disk_reserve::run)
                .on_change(tasks::disk_reserve::GAP),
            regrow_agent::Task::new("files-of-starts", context.agent.clone(), tasks::written::note_starts)
                .every(tasks::written::PERIOD)
                .on_change(tasks::written::GAP),
            regrow_agent::Task::new("deploys", (context, git), supervise).on_change(GAP),
        ],
        apis,
        ..Feature::default()
    }
}

async fn supervise((context, git): (Arc<Context>, Arc<dyn GitSource>), mut ticker: Ticker) {
    let Ok(first) = context.snapshot().await else { return };
    let snapshots = watch::Sender::new(first);
    let mut running = BTreeMap::<Name, Running>::new();
    while let Ok(snapshot) = context.snapshot().await {
        snapshots.send_replace(snapshot.clone());
        let Snapshot { view, leads, .. } = &*snapshot;
        for (removed, _) in running.extract_if(.., |name, _| !view.apps.contains_key(name)) {
            git.forget(&removed);
        }
        for (name, wanted) in &view.apps {
            if running.get(name).is_some_and(|known| known.settings == wanted.cause && known.leads == *leads) {
                continue;
            }
            let task = Task::new(context.clone(), name.clone(), snapshots.subscribe());
            let mut tasks = TaskSet::new();
            if *leads {
                match wanted.source {
                    Source::Git => git.clone().spawn(&task, &mut tasks),
                    Source::Upload => _ = tasks.spawn(tasks::builder::run(task.clone(), context.clone())),
                }
            }
            tasks.spawn(tasks::checkout::run(task));
            running.insert(name.clone(), Running { settings: wanted.cause.clone(), leads: *leads, tasks });
        }
        running.values_mut().for_each(|app| _ = app.tasks.propagate_panics().now_or_never());
        let period = if running.is_empty() { IDLE_TICK } else { TICK };
        let _ = tokio::time::timeout(period, wait_for_progress(&context, &mut ticker, snapshot)).await;
    }
}

/// Waits until an app is added or removed, or its state has changed. A snapshot copies all releases, so other changes get none at once.
async fn wait_for_progress(context: &Context, ticker: &mut Ticker, last: Arc<Snapshot>) -> Result<(), AgentError> {
    ticker.ignore_instances(true);
    loop {
        ticker.tick_within(IDLE_TICK).await;
        let last = last.clone();
        if context.agent.inspect(move |reconciler| last.is_behind(reconciler.view())).await? {
            return Ok(());
        }
    }
}
