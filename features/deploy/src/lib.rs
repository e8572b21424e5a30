//! The work of deploys that needs git, files or the network. `control::features::deploy` decides.
//!
//! For each deploy the leader runs `builder`, and for git also `fetcher` and `reporter`. Every node runs `checkout` and `cleanup`.
//! They do not wait for each other: a forge that is down holds up no rollout. Each reads the records and submits what
//! it found, so it can be stopped at any time.

pub mod api;
/// `regrow deploy`.
pub mod cli;
pub mod client;
mod context;
pub mod decide;
mod file_store;
mod peers;
mod requests;
mod tasks;

use context::{Context, Snapshot, Task};
use futures_util::FutureExt;
use regrow_agent::task::TaskSet;
use regrow_agent::{Agent, Feature, Ticker};
use regrow_model::{CauseId, Name};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Least time between two snapshots, and the longest in a cluster with deploys.
const TICK: Duration = Duration::from_millis(200);
const IDLE_TICK: Duration = Duration::from_secs(60);

/// The tasks of one deploy. They start again when its settings or the leadership change.
struct Running {
    settings: CauseId,
    leads: bool,
    tasks: TaskSet<Option<()>>,
}

/// Starts the deploys.
pub fn start(agent: &Agent) -> Feature {
    let context = Arc::new(Context::new(agent.clone(), agent.store.clone(), agent.data.join("git")));
    let backend = api::http::Backend { deploys: context.clone(), agent: agent.clone() };
    context.all_blobs().for_each(|blobs| blobs.remove_incoming());
    let apis = [api::apps::api, api::apps::api_for_workers, api::http::api, api::webhook::api];
    let apis = apis.iter().filter(|_| !agent.is_worker()).map(|api| api(backend.clone())).collect();
    Feature {
        tasks: vec![
            regrow_agent::Task::new("uploads", context.clone(), tasks::uploads::run).every(tasks::uploads::PERIOD),
            regrow_agent::Task::new("release-clean-up", context.clone(), tasks::cleanup::run)
                .every(tasks::cleanup::PERIOD),
            regrow_agent::Task::new("previews", context.clone(), tasks::previews::run).every(tasks::previews::PERIOD),
            regrow_agent::Task::new("deploys", context, supervise).on_change(TICK),
        ],
        apis,
        ..Feature::default()
    }
}

async fn supervise(context: Arc<Context>, mut ticker: Ticker) {
    let Ok(first) = context.snapshot().await else { return };
    let (snapshots, mut running) = (watch::Sender::new(first), BTreeMap::<Name, Running>::new());
    while let Ok(snapshot) = context.snapshot().await {
        snapshots.send_replace(snapshot.clone());
        let Snapshot { view, leads, .. } = &*snapshot;
        let removed: Vec<Name> =
            running.extract_if(.., |name, _| !view.deploys.contains_key(name)).map(|it| it.0).collect();
        for name in removed {
            context.mirror(&name).clear();
            context.forget_mirror(&name);
        }
        for (name, wanted) in &view.deploys {
            if running.get(name).is_some_and(|known| known.settings == wanted.cause && known.leads == *leads) {
                continue;
            }
            let (task, mut tasks) = (Task::new(context.clone(), name.clone(), snapshots.subscribe()), TaskSet::new());
            if *leads {
                tasks.spawn(tasks::builder::run(task.clone()));
            }
            if *leads && wanted.source.is_git() {
                tasks.spawn(tasks::fetcher::run(task.clone()));
                tasks.spawn(tasks::reporter::run(task.clone()));
            }
            tasks.spawn(tasks::checkout::run(task));
            running.insert(name.clone(), Running { settings: wanted.cause.clone(), leads: *leads, tasks });
        }
        running.values_mut().for_each(|it| _ = it.tasks.propagate_panics().now_or_never());
        ticker.ignore_instances(running.is_empty());
        ticker.tick_within(if running.is_empty() { IDLE_TICK } else { TICK }).await;
    }
}
