//! This node's archive of logs, in `DATA/logs`.
//!
//! [`collect`] fills and bounds it, [`ship`] sends it to the spec's targets, and [`search`] and [`status`] ask all [`nodes`]
//! for theirs. Only a bulk [`load`] and [`tuning`] need the store. Why so: `docs/design/0064-logs.md`.

mod collect;
mod load;
pub(crate) mod metrics;
mod nodes;
mod search;
mod ship;
mod status;
mod tuning;

use crate::client::LogServer;
use crate::ship::Reply;
use crate::wire::{LoadRequest, LogsStatus, SearchRequest, SearchResponse, StatusQuery};
use crate::{Archive, Collector};
use regrow_agent::{Agent, Feature, Task, source};
use regrow_api::AgentError;
use regrow_client::exit::{Failure, plain};
use regrow_model::spec::{LogTarget, TextOrSecret};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// The archive and its tasks. Cheap to clone.
#[derive(Clone)]
pub struct LogArchive {
    pub(crate) agent: Agent,
    archive: Arc<Archive>,
    /// For the instances, and for the proxy.
    collectors: Arc<Mutex<[Collector; 3]>>,
    collector_error: LastError,
    shippers: watch::Sender<Vec<Arc<ship::Shipper>>>,
}

/// Why a repeated task failed, until it succeeds.
#[derive(Clone, Default)]
struct LastError(watch::Sender<Option<String>>);

/// Opens the archive. Also returns it, for the output of jobs and for the web page.
pub fn start(agent: &Agent) -> Result<(Feature, LogArchive), Failure> {
    let cannot = |error| Failure::failed(format!("cannot open {}/logs: {error}", agent.data.display()));
    let archive = Arc::new(Archive::open(agent.data.join("logs")).map_err(cannot)?);
    let logs = LogArchive {
        agent: agent.clone(),
        collectors: Arc::new(Mutex::new(
            ["", regrow_model::proxy::FOLDER, regrow_model::proxy::BUFFER_FOLDER]
                .map(|it| Collector::new(archive.clone(), agent.data.join(it).join("instances"))),
        )),
        archive,
        collector_error: LastError::default(),
        shippers: watch::Sender::default(),
    };
    let tasks = vec![
        Task::new("log-collect", logs.clone(), LogArchive::keep_collecting).every(Duration::from_millis(500)),
        Task::new("log-expire", logs.clone(), LogArchive::keep_expiring).every(Duration::from_secs(2)),
        Task::with_spec("log-ship", |it| &it.logs, logs.clone(), LogArchive::ship)
            .except_in_drills()
            .every(Duration::from_millis(500)),
        Task::with_spec("log-loads", |it| &it.logs, logs.clone(), LogArchive::watch_loads)
            .on_leader()
            .every(Duration::from_secs(2)),
        Task::with_spec("log-tuning", |it| &it.logs, logs.clone(), LogArchive::keep_tuned)
            .on_leader()
            .every(Duration::from_secs(10)),
    ];
    let feature = Feature {
        tasks,
        apis: vec![crate::api::api(Arc::new(logs.clone()))],
        metrics: source(logs.clone(), metrics::page),
        flush: Some(Box::pin(logs.clone().flush())),
        ..Feature::default()
    };
    Ok((feature, logs))
}

impl LogArchive {
    /// The secret is read each time, so a new one needs no restart.
    async fn server(&self, target: &LogTarget, root: &str) -> Result<LogServer, String> {
        let secret = match (&target.password, &target.token) {
            (Some(password), _) => Some(self.agent.secrets.one("password", password, root).await?),
            (_, Some(token)) => Some(self.agent.secrets.one("token", token, root).await?),
            (None, None) => None,
        };
        let mut headers = Vec::new();
        for (name, value) in &target.headers {
            if let TextOrSecret::Secret(place) = value {
                headers.push((name.as_str(), self.agent.secrets.one(name, place, root).await?));
            }
        }
        LogServer::new(target, root, secret, &headers)
    }
}

impl LogArchive {
    /// Searches without checks of permissions.
    ///
    /// Errors: `Usage`, a wrong query or time; `NotFound`, nothing has the name.
    pub async fn search(&self, request: SearchRequest) -> Result<SearchResponse, AgentError> {
        self.search_nodes(request).await
    }

    /// The archive and shipping status of each node.
    pub async fn status(&self, query: StatusQuery) -> Result<LogsStatus, AgentError> {
        self.status_of_nodes(query).await
    }

    /// One step of a bulk load. Errors: `Refused`, another load is not over; `Unavailable`, the server or the store failed.
    pub async fn load(&self, request: LoadRequest) -> Result<Reply, AgentError> {
        self.load_step(request).await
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
