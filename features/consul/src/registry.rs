//! The registry as the APIs and its own tasks use it.

use crate::heartbeat::LastHeartbeat;
use crate::registrations::Catalogs;
use crate::tasks::files;
use crate::unsaved;
use regrow_agent::Agent;
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_model::key::LEADER;
use regrow_model::registry::{Health, Id, Probe, Unsaved};
use regrow_model::{CauseId, Revision};
use regrow_node::clock::now;
use regrow_scheduler::registry::{Operation, Request};
use regrow_store::RangeRequest;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long the catalog may take to reach a revision.
const CATCH_UP_MAX: Duration = Duration::from_secs(5);

/// It is locked while a heartbeat or an expiry is recorded, so that they are recorded in their order.
type SharedHeartbeat = tokio::sync::Mutex<LastHeartbeat>;

/// See the module.
pub struct RegistryApi {
    pub(super) agent: Agent,
    /// The folders of service files.
    pub(super) folders: Vec<PathBuf>,
    /// The last result of each check of this node that the agent runs. The store gets a new output only now and then.
    pub(super) last_results: Mutex<BTreeMap<Id, (Health, String)>>,
    heartbeats: Mutex<BTreeMap<Id, Weak<SharedHeartbeat>>>,
    pub(super) unsaved: tokio::sync::Mutex<Unsaved>,
}

impl RegistryApi {
    pub(crate) fn new(agent: Agent, folders: Vec<PathBuf>) -> Arc<RegistryApi> {
        let unsaved = unsaved::read(&agent.data).into();
        Arc::new(RegistryApi { agent, folders, last_results: Mutex::default(), heartbeats: Mutex::default(), unsaved })
    }

    /// That of a check, for as long as it is held.
    pub(super) fn heartbeat(&self, check: &Id) -> Arc<SharedHeartbeat> {
        let mut all = self.heartbeats.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(check).and_then(Weak::upgrade).unwrap_or_else(|| {
            let heartbeat = Arc::new(SharedHeartbeat::new(LastHeartbeat::new(Instant::now())));
            all.retain(|_, other| other.strong_count() > 0);
            all.insert(check.clone(), Arc::downgrade(&heartbeat));
            heartbeat
        })
    }

    /// The output of a check's last run or heartbeat. `status` and `stored`: its status and output in the store.
    pub(crate) fn latest_output(&self, check: &str, status: &str, stored: &str) -> Option<String> {
        if let Some((result, output)) = regrow_sys::lock(&self.last_results).get(check) {
            // One result may not be enough to change the status.
            return (result.as_str() == status).then(|| output.clone());
        }
        let last = regrow_sys::lock(&self.heartbeats).get(check)?.upgrade()?;
        last.try_lock().ok()?.note_after(stored).map(str::to_owned)
    }

    /// Works a request out against the view as it is, and commits it. Without the store, this node keeps its own changes.
    pub(super) async fn commit(&self, request: Request) -> Result<(), AgentError> {
        if request.node != self.node() {
            return self.commit_to_store(request).await;
        }
        if self.unsaved.lock().await.is_empty() {
            match self.commit_to_store(request.clone()).await {
                Err(AgentError::Unavailable(_)) if self.agent.check_store().is_err() => {}
                result => return result,
            }
        }
        unsaved::add(self, &mut *self.unsaved.lock().await, request).await
    }

    pub(super) async fn commit_to_store(&self, request: Request) -> Result<(), AgentError> {
        if let Some(revision) = self.agent.command(Command::Registry(Box::new(request))).await?.revision {
            // It is committed, however late the catalog is.
            let _ = timeout(CATCH_UP_MAX, self.reach(revision)).await;
        }
        Ok(())
    }

    /// Waits until this node is in the catalog. Before that, nothing can be registered on it.
    pub(crate) async fn until_listed(&self) {
        drop(timeout(CATCH_UP_MAX, self.catalogs().wait_for(|catalog| catalog.nodes.contains_key(&self.node()))).await);
    }

    async fn reach(&self, revision: Revision) {
        drop(self.agent.published.revision.clone().wait_for(|reached| *reached >= revision).await);
    }
}

impl RegistryApi {
    /// This node.
    pub(crate) fn node(&self) -> Id {
        (&self.agent.node).into()
    }

    /// The catalog. While the store does not answer, only this node's part of it changes.
    pub(crate) fn catalogs(&self) -> Catalogs {
        self.agent.published.catalogs.clone()
    }

    /// Commits a change, and returns when this agent's catalog has it.
    pub(crate) async fn change(&self, mut request: Request) -> Result<(), AgentError> {
        let Operation::Heartbeat { check, status, output } = &mut request.operation else {
            self.restart_ttls(&request).await;
            self.catch_up_for(&request).await?;
            return self.commit(request).await;
        };
        // It counts even if the store is down, so that no service expires when the store is back.
        let mut last = self.heartbeat(check).lock_owned().await;
        *output = last.renew(*status, output, Instant::now());
        self.commit(request).await
    }

    /// As in Consul, a TTL begins again when its check is registered again.
    async fn restart_ttls(&self, request: &Request) {
        let Operation::Register { definitions, .. } = &request.operation else { return };
        if request.node != self.node() {
            return;
        }
        for (id, (_, check)) in &definitions.checks {
            if check.definition.as_ref().is_some_and(|definition| definition.probe == Probe::Ttl) {
                self.heartbeat(id).lock().await.at = Instant::now();
            }
        }
    }

    /// Previews a change: returns the messages of the events that it would cause.
    pub(crate) async fn preview(&self, request: Request) -> Result<Vec<String>, AgentError> {
        self.catch_up().await?;
        let recorded = self.agent.inspect(move |it| request.work_out(it.view(), &CauseId::new(now(), 0))).await?;
        let recorded = recorded.map_err(|error| order(&error.into()))?;
        Ok(recorded.events.iter().map(|event| format!("{}: {}", event.object, event.message)).collect())
    }

    /// The same as [`RegistryApi::catch_up`], except that a change of this node goes on without the store.
    pub(crate) async fn catch_up_for(&self, request: &Request) -> Result<(), AgentError> {
        match self.catch_up().await {
            Err(_) if request.node == self.node() && self.agent.check_store().is_err() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Waits until the catalog has all that was committed before the call. Returns the store's revision.
    pub(crate) async fn catch_up(&self) -> Result<Revision, AgentError> {
        self.agent.check_store()?;
        let caught_up = timeout(CATCH_UP_MAX, async {
            let read = self.agent.store.range(RangeRequest::key(LEADER)).await.map_err(|error| error.to_string())?;
            self.reach(Revision(read.revision.0)).await;
            Ok(Revision(read.revision.0))
        });
        let late = |_| Err(format!("the store did not answer within {CATCH_UP_MAX:?}"));
        caught_up.await.unwrap_or_else(late).map_err(AgentError::Unavailable)
    }

    /// Reads the service files again. The error names those that are wrong.
    pub(crate) async fn reload(&self) -> Result<(), AgentError> {
        files::register(self, &files::read(self.folders.clone()).await?).await
    }

    /// For how long the store has not answered; `None`: it answers.
    pub(crate) fn store_silence(&self) -> Option<Duration> {
        self.agent.store_outage().map(|outage| now().since(outage.since))
    }
}
