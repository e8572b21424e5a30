//! The data of the web page. All open pages share one snapshot, and none waits long for the store or for other nodes.

use regrow_agent::Agent;
use regrow_agent::samples::Sample;
use regrow_agent::task::spawn;
use regrow_api::AgentError;
use regrow_api::wire::UsageQuery;
use regrow_app_planner::{Deploy, DeployDetails};
use regrow_control::explain::{Explanation, explain};
use regrow_control::job::order::{self, RunRequest};
use regrow_control::reconcile::Command;
use regrow_control::status::Status;
use regrow_control::status::usage::Usage;
use regrow_jobs::api::Jobs;
use regrow_jobs::wire::RunsQuery;
use regrow_model::records::Events;
use regrow_model::run::Run;
use regrow_model::{Name, Plan, Ref};
use regrow_node::clock::now;
use regrow_proxy::{Proxy, Traffic};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

/// A snapshot is used for at least so long.
const KEPT_MIN: Duration = Duration::from_secs(1);
/// And for at most so long while the store has no change.
const KEPT_MAX: Duration = Duration::from_secs(5);
/// Time between two questions to all nodes, while a page is open.
const USAGE_EVERY: Duration = Duration::from_secs(30);
/// The same for the proxies' traffic.
const TRAFFIC_EVERY: Duration = Duration::from_secs(10);
/// Longest wait for the store.
const STORE_WAIT_MAX: Duration = Duration::from_millis(500);
/// Runs in a snapshot.
const RUNS: usize = 6;

/// The data that all pages show.
#[derive(Clone)]
pub(crate) struct Snapshot {
    /// As `regrow status` has it.
    pub(crate) status: Status,
    /// All apps.
    pub(crate) apps: Arc<[DeployDetails]>,
    /// The oldest first.
    pub(crate) events: Events,
    /// Up to half a minute old; empty at first.
    pub(crate) usage: Arc<Usage>,
    /// Up to ten seconds old; empty at first, and without apps.
    pub(crate) traffic: Arc<Traffic>,
    /// Of the last hour, the oldest first.
    pub(crate) history: Vec<Sample>,
    /// Some runs that have not ended.
    pub(crate) runs: Vec<Run>,
}

/// The page's backend.
pub(crate) struct DashboardApi {
    agent: Agent,
    jobs: Arc<dyn Jobs>,
    proxy: Arc<Proxy>,
    usage: watch::Sender<Arc<Usage>>,
    traffic: watch::Sender<Arc<Traffic>>,
    cache: Mutex<Option<Cached>>,
}

struct Cached {
    snapshot: Arc<Snapshot>,
    taken: Instant,
    checked: Instant,
    usage_asked: Instant,
    traffic_asked: Option<Instant>,
}

impl DashboardApi {
    pub(crate) fn new(agent: Agent, jobs: Arc<dyn Jobs>, proxy: Arc<Proxy>) -> DashboardApi {
        DashboardApi {
            agent,
            jobs,
            proxy,
            usage: Default::default(),
            traffic: Default::default(),
            cache: Mutex::default(),
        }
    }

    async fn is_current(&self, cached: &mut Cached) -> Result<bool, AgentError> {
        if cached.checked.elapsed() < KEPT_MIN {
            return Ok(true);
        }
        let is_current = cached.taken.elapsed() < KEPT_MAX
            && cached.snapshot.status.revision == self.agent.inspect(|it| it.view().revision).await?
            && Arc::ptr_eq(&cached.snapshot.usage, &self.usage.borrow())
            && Arc::ptr_eq(&cached.snapshot.traffic, &self.traffic.borrow());
        if is_current {
            cached.checked = Instant::now();
        }
        Ok(is_current)
    }

    async fn take_snapshot(&self) -> Result<Snapshot, AgentError> {
        let status = self.agent.status().await?;
        let runs =
            timeout(STORE_WAIT_MAX, self.jobs.runs(RunsQuery { ended: false, limit: RUNS, ..RunsQuery::default() }));
        let runs = if status.store_outage.is_none() { runs.await.ok().and_then(Result::ok) } else { None };
        let events = self.agent.known_events().await?;
        let (usage, history) = (self.usage.borrow().clone(), self.agent.samples.all());
        let apps = self.agent.report(|state| Deploy::all(&state.view).map(|app| app.details(now())).collect()).await?;
        let traffic = self.traffic.borrow().clone();
        Ok(Snapshot { status, apps, events, usage, traffic, history, runs: runs.unwrap_or_default() })
    }

    /// The answer comes with a later snapshot.
    fn ask_for_usage(&self) -> Instant {
        let (agent, usage) = (self.agent.clone(), self.usage.clone());
        spawn(
            async move { usage.send_replace(Arc::new(agent.usage(UsageQuery::default()).await.unwrap_or_default())) },
        );
        Instant::now()
    }

    fn ask_for_traffic(&self) -> Instant {
        let proxy = self.proxy.clone();
        let traffic = self.traffic.clone();
        spawn(async move { traffic.send_replace(Arc::new(proxy.traffic().await.unwrap_or_default())) });
        Instant::now()
    }
}

impl DashboardApi {
    /// The cluster now. All pages get the same `Arc` until something may have changed.
    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>, AgentError> {
        let mut cache = self.cache.lock().await;
        if let Some(cached) = &mut *cache
            && self.is_current(cached).await?
        {
            return Ok(cached.snapshot.clone());
        }
        let (snapshot, taken) = (Arc::new(self.take_snapshot().await?), Instant::now());
        let asked = cache.as_ref().map(|cached| cached.usage_asked).filter(|asked| asked.elapsed() < USAGE_EVERY);
        let usage_asked = asked.unwrap_or_else(|| self.ask_for_usage());
        let asked =
            cache.as_ref().and_then(|cached| cached.traffic_asked).filter(|asked| asked.elapsed() < TRAFFIC_EVERY);
        let traffic_asked = asked.or_else(|| (!snapshot.apps.is_empty()).then(|| self.ask_for_traffic()));
        *cache = Some(Cached { snapshot: snapshot.clone(), taken, checked: taken, usage_asked, traffic_asked });
        Ok(snapshot)
    }

    /// Why an object is as it is. It does not wait for the store.
    pub(crate) async fn explain(&self, object: Ref) -> Result<Explanation, AgentError> {
        self.agent.report(move |it| explain(&it.view, &it.all_held(now()), &object, now())).await
    }

    /// The plan of the first steps that would follow a command.
    pub(crate) async fn preview(&self, command: Command) -> Result<Plan, AgentError> {
        self.agent.check_store()?;
        self.agent
            .dry_run(move |it| it.of_command(&command, now()))
            .await?
            .map_err(|it| regrow_agent::agent::order(&it))
    }

    /// Whether a run would be accepted.
    pub(crate) async fn check_run(&self, job: Name, request: RunRequest) -> Result<(), AgentError> {
        let order = self.agent.inspect(move |it| order::order(it.view(), &job, &request, "", now())).await?;
        order.map(drop).map_err(|error| AgentError::Usage(error.to_string()))
    }
}
