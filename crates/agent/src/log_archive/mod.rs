//! This node's archive of logs, in `DATA/logs`.
//!
//! [`collect`] fills and bounds it, [`ship`] sends it to the spec's targets, and [`search`] and [`status`] ask all [`nodes`]
//! for theirs. Only a bulk [`load`] needs the store. Why so: `docs/design/0064-logs.md`.

mod collect;
mod load;
mod nodes;
mod search;
mod ship;
mod status;

use super::other_agents::OtherAgents;
use super::task::TaskSet;
use super::{Handle, leader_task};
use regrow_api::Answer;
use regrow_api::logs::{LoadRequest, Logs, LogsStatus, SearchRequest, SearchResponse, StatusQuery};
use regrow_client::exit::{Failure, plain};
use regrow_logs::ship::Reply;
use regrow_logs::{Archive, Collector};
use regrow_model::Name;
use regrow_model::spec::LogTarget;
use regrow_node::log_server::LogServer;
use regrow_store::Store;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};

/// The archive and its tasks. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogArchive {
    agent: Handle,
    node: Name,
    store: Arc<dyn Store>,
    others: OtherAgents,
    archive: Arc<Archive>,
    collector: Arc<Mutex<Collector>>,
    collector_error: LastError,
    shippers: watch::Sender<Vec<Arc<ship::Shipper>>>,
}

/// Why a repeated task failed, until it succeeds.
#[derive(Clone, Default)]
struct LastError(watch::Sender<Option<String>>);

impl LogArchive {
    /// Opens the archive and starts its tasks.
    pub(super) fn start(
        agent: &Handle,
        node: &Name,
        store: &Arc<dyn Store>,
        data: &Path,
        tasks: &mut TaskSet,
    ) -> Result<LogArchive, Failure> {
        let cannot = |error| Failure::failed(format!("cannot open {}/logs: {error}", data.display()));
        let archive = Arc::new(Archive::open(data.join("logs")).map_err(cannot)?);
        let logs = LogArchive {
            agent: agent.clone(),
            node: node.clone(),
            store: store.clone(),
            others: OtherAgents::new(data.to_owned()),
            collector: Arc::new(Mutex::new(Collector::new(archive.clone(), data.join("instances")))),
            archive,
            collector_error: LastError::default(),
            shippers: watch::Sender::default(),
        };
        tasks.spawn(logs.clone().keep_collecting());
        tasks.spawn(logs.clone().keep_expiring());
        let (ships, loads) = (logs.clone(), logs.clone());
        let shipping = leader_task::run_while(agent.clone(), |_| true, |it| &it.logs, move |it| ships.clone().ship(it));
        // Shipping outlasts the agent's loop, for the last lines of instances that it has stopped.
        tasks.spawn(async move { _ = shipping.await.join_next().await });
        tasks.spawn(leader_task::run(agent.clone(), |it| &it.logs, move |it| loads.clone().watch_loads(it)));
        Ok(logs)
    }

    /// The secret is read each time, so a new one needs no restart.
    async fn server(&self, target: &LogTarget, root: &str) -> Result<LogServer, String> {
        let secret = match (&target.password, &target.token) {
            (Some(password), _) => Some(self.agent.secrets().one("password", password, root).await?),
            (_, Some(token)) => Some(self.agent.secrets().one("token", token, root).await?),
            (None, None) => None,
        };
        Ok(LogServer::new(target, root, secret))
    }
}

impl Logs for LogArchive {
    fn search(&self, request: SearchRequest) -> Answer<'_, SearchResponse> {
        Box::pin(self.search_nodes(request))
    }

    fn status(&self, query: StatusQuery) -> Answer<'_, LogsStatus> {
        Box::pin(self.status_of_nodes(query))
    }

    fn load(&self, request: LoadRequest) -> Answer<'_, Reply> {
        Box::pin(self.load_step(request))
    }
}

impl LastError {
    /// Logs only the first failure and the recovery. `task` follows "cannot".
    fn record<T>(&self, task: &str, result: Result<T, String>) -> Option<T> {
        let error = result.as_ref().err().map(|why| plain(why));
        match (self.0.send_replace(error.clone()), error) {
            (None, Some(why)) => tracing::warn!("cannot {task}: {why}"),
            (Some(_), None) => tracing::info!("can {task} again"),
            _ => {}
        }
        result.ok()
    }

    fn get(&self) -> Option<String> {
        self.0.borrow().clone()
    }
}

/// Runs what waits for the disk.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten().map_err(|error| error.to_string())
}
