//! Switches a database to another generation of its data.
//!
//! An operation holds a key with a lease, prepares the data beside the old, and ends with one transaction that needs the lease.
//! So after a kill at any moment, either the old generation serves or the complete new one.

use super::client::Leader;
use super::folders::{MemberFolder, remove_folder, until_full};
use super::{collations, patroni, room};
use crate::decide::history::{GenerationId, History, Operation, OperationStage, ServingPeriod};
use crate::decide::loss::{LossCause, LossReport};
use crate::decide::quorum::FailoverQuorum;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::runtime;
use crate::manager::store::in_time;
use regrow_agent::json_key::put;
use regrow_client::exit::say;
use regrow_node::clock::now;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, LeaseGrantRequest, LeaseId, Op, PutRequest, Revision, Store,
    TxnRequest,
};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

const LEASE_TIME: Duration = Duration::from_secs(15);
const RENEWAL_PERIOD: Duration = Duration::from_secs(3);
const START_TIME_MAX: Duration = Duration::from_secs(180);
const STOP_TIME_MAX: Duration = Duration::from_secs(90);

/// The only operation of its database.
pub(super) struct RunningOperation<'a> {
    manager: &'a Manager,
    settings: &'a Settings,
    record: Operation,
    lease: LeaseId,
    /// The history at its beginning.
    pub(super) history: Option<History>,
    history_revision: Revision,
}

/// Runs `prepare`, which fills [`RunningOperation::data`] and returns its major version, and switches to that data.
/// That version must read all its indexes: see [`collations`].
pub(super) async fn replace_data(
    manager: &Manager,
    settings: &Settings,
    title: &str,
    prepare: impl AsyncFnOnce(&RunningOperation<'_>) -> Result<u32, ManagerError>,
) -> Result<(), ManagerError> {
    let operation = RunningOperation::begin(manager, settings, title).await?;
    let prepared = operation.in_workspace(operation.prepare(prepare)).await;
    let result = match prepared {
        Ok(version) => operation.switch_to_own(version).await,
        Err(error) => Err(ManagerError::Unchanged(Box::new(error))),
    };
    // The member deletes the workspace. A switch whose response was lost may need it.
    operation.end().await;
    result
}

/// Runs `work`, which needs [`RunningOperation::data`] only while it runs.
pub(super) async fn with_workspace(
    manager: &Manager,
    settings: &Settings,
    title: &str,
    work: impl AsyncFnOnce(&RunningOperation<'_>) -> Result<(), ManagerError>,
) -> Result<(), ManagerError> {
    let operation = RunningOperation::begin(manager, settings, title).await?;
    let result = operation.in_workspace(work(&operation)).await;
    operation.end().await;
    result
}

pub(in crate::manager) async fn undo(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    flush_if_possible(manager, settings).await;
    let operation = RunningOperation::begin(manager, settings, "a return to earlier data").await?;
    let result = match operation.history.as_ref().and_then(History::previous) {
        // Patroni would wait for ever for a member that has it.
        Some(previous) if MemberFolder(&manager.data).has(previous.id) => {
            operation.switch_to(previous.id, previous.version, Vec::new()).await
        }
        Some(_) | None => Err(ManagerError::NoWayBack),
    };
    operation.end().await;
    result
}

pub(in crate::manager) async fn prune(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    // While the current generation does not serve, an earlier one may be all that is left.
    Leader::find(manager, settings).await?;
    let operation = RunningOperation::begin(manager, settings, "a deletion of earlier data").await?;
    let result = match &operation.history {
        Some(history) => operation.commit(&history.pruned(), Vec::new()).await,
        None => Ok(()),
    };
    operation.end().await;
    result
}

/// Returns when the generation that was just switched to acknowledges commits.
pub(in crate::manager) async fn wait_until_serving(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    const PAUSE: Duration = Duration::from_millis(250);
    const SYNCHRONOUS_REPLICAS: &str =
        "select count(*) from pg_stat_replication where sync_state in ('sync', 'quorum')";
    say("Switching to the new data.");
    let mut last_seen = Instant::now();
    let mut has_said_why = false;
    while last_seen.elapsed() < START_TIME_MAX {
        if let Ok(leader) = Leader::find(manager, settings).await
            && leader.is_promoted().await
        {
            let replicas = leader.server.query(SYNCHRONOUS_REPLICAS).await;
            let has_replica = !settings.is_replicated() || replicas.is_ok_and(|count| count != "0");
            let control = manager.store.snapshot().await.map(|snapshot| snapshot.control).unwrap_or_default();
            if has_replica && collations::are_readable(&control, leader.period)? {
                return Ok(());
            }
            if !has_replica && !std::mem::replace(&mut has_said_why, true) {
                say("Commits wait until a replica has a copy.");
            }
            last_seen = Instant::now();
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(ManagerError::NotServing)
}

/// Gives the archive the last commits of the current generation. A database that is down must still be restorable.
pub(super) async fn flush_if_possible(manager: &Manager, settings: &Settings) {
    let Ok(leader) = Leader::find(manager, settings).await else { return };
    if settings.archive != Archive::None
        && let Err(error) = leader.flush().await
    {
        say(format!("warning: the archive lacks the newest commits: {error}"));
    }
}

impl<'a> RunningOperation<'a> {
    async fn begin(
        manager: &'a Manager,
        settings: &'a Settings,
        title: &str,
    ) -> Result<RunningOperation<'a>, ManagerError> {
        let store = &manager.store;
        let snapshot = store.snapshot().await?;
        if let Some(other) = snapshot.control.operation {
            return Err(ManagerError::Busy(other.title));
        }
        let request = LeaseGrantRequest { id: LeaseId(0), ttl: LEASE_TIME.as_secs().cast_signed() };
        let record = Operation {
            id: GenerationId(u32::from_le_bytes(regrow_sys::random::random_bytes())),
            title: title.to_owned(),
            instance: manager.instance.clone(),
            stage: OperationStage::Serving,
        };
        let operation = RunningOperation {
            manager,
            settings,
            record,
            lease: in_time(store.client()?.lease_grant(request)).await?.id,
            history: snapshot.control.history,
            history_revision: snapshot.history_revision,
        };
        let is_free = Compare::new(store.keys.operation(), CompareOp::Equal, CompareTarget::Version(0));
        if operation.transact(is_free, vec![operation.announce(OperationStage::Serving)]).await? {
            return Ok(operation);
        }
        operation.end().await;
        Err(ManagerError::Busy("another operation".to_owned()))
    }

    /// The folder for the new data, which does not exist yet.
    pub(super) fn data(&self) -> PathBuf {
        self.file("data")
    }

    /// A path for other files.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.workspace().join(name)
    }

    /// Returns when all members that the stage stops have said so.
    pub(super) async fn stop_members(&self, stage: OperationStage) -> Result<(), ManagerError> {
        if !self.transact(self.holds_lease(), vec![self.announce(stage)]).await? {
            return Err(ManagerError::LeaseLost);
        }
        let staged = Operation { stage, ..self.record.clone() };
        let deadline = Instant::now() + STOP_TIME_MAX;
        loop {
            let snapshot = self.manager.store.snapshot().await?;
            let members = snapshot.control.settings.as_ref().unwrap_or(self.settings).members.keys();
            let mut awaited = members.filter(|member| staged.stops(member));
            match awaited.find(|member| snapshot.control.stopped.get(member) != Some(&self.record.id)) {
                None => return Ok(()),
                Some(member) if Instant::now() > deadline => return Err(ManagerError::NotStopped(member.clone())),
                Some(_) => self.manager.store.wait_for_change(snapshot.revision, RENEWAL_PERIOD).await,
            }
        }
    }

    /// Patroni has taken each replica out of the quorum when it stopped, so none could take over if this node were lost now.
    pub(super) async fn restore_quorum(&self, id: GenerationId) -> Result<(), ManagerError> {
        if !patroni::is_strict(self.manager, self.settings, id).await? {
            return Ok(());
        }
        let keys = &self.manager.store.keys;
        let quorum = FailoverQuorum::cautious(&self.manager.instance, self.settings.members.keys());
        let changes = vec![
            Op::Put(put(keys.of_patroni(id, "sync"), &quorum)),
            Op::DeleteRange(DeleteRangeRequest::key(keys.of_patroni(id, "failsafe"))),
        ];
        if self.transact(self.holds_lease(), changes).await? { Ok(()) } else { Err(ManagerError::LeaseLost) }
    }

    /// Creates the workspace, and ends the work early if the lease is lost or the disk gets full.
    async fn in_workspace<T>(&self, work: impl Future<Output = Result<T, ManagerError>>) -> Result<T, ManagerError> {
        let workspace = self.workspace();
        remove_folder(&workspace).await?;
        std::fs::create_dir_all(&workspace).map_err(cannot("create", &workspace))?;
        tokio::select! {
            result = work => result,
            error = self.keep_lease() => Err(error),
            error = until_full(&self.manager.data) => Err(error),
        }
    }

    fn workspace(&self) -> PathBuf {
        MemberFolder(&self.manager.data).workspace(self.record.id)
    }

    async fn prepare(
        &self,
        fill: impl AsyncFnOnce(&RunningOperation<'_>) -> Result<u32, ManagerError>,
    ) -> Result<u32, ManagerError> {
        let version = fill(self).await?;
        let workspace = self.workspace();
        let folder = std::fs::File::open(&workspace).map_err(cannot("open", &workspace))?;
        let synced = tokio::task::spawn_blocking(move || Ok(rustix::fs::syncfs(folder)?)).await;
        synced.unwrap_or_else(|error| Err(error.into())).map_err(cannot("sync", &workspace))?;
        if self.history.as_ref().is_some_and(|history| !history.is_lost) {
            room::check_replicas(self.manager, self.settings, &self.data()).await?;
            flush_if_possible(self.manager, self.settings).await;
        }
        Ok(version)
    }

    async fn keep_lease(&self) -> ManagerError {
        let mut renewed = Instant::now();
        while renewed.elapsed() < LEASE_TIME {
            tokio::time::sleep(RENEWAL_PERIOD).await;
            let Ok(client) = self.manager.store.client() else { continue };
            if in_time(client.lease_keep_alive(self.lease)).await.is_ok_and(|response| response.ttl > 0) {
                renewed = Instant::now();
            }
        }
        ManagerError::LeaseLost
    }

    /// Switches to the data that it has prepared.
    async fn switch_to_own(&self, version: u32) -> Result<(), ManagerError> {
        let Manager { store, instance, address, .. } = self.manager;
        let id = self.record.id;
        // A primary outlasts an outage of the store only with this key. Patroni writes it too, but some seconds after its start.
        let failsafe = BTreeMap::from([(instance, patroni::url(self.settings, address, "/patroni"))]);
        let mut further = vec![
            Op::Put(put(store.keys.of_patroni(id, "failsafe"), &failsafe)),
            Op::Put(put(store.keys.collations(id), &runtime::collation_library(version)?)),
        ];
        if self.history.as_ref().is_some_and(|history| history.is_lost) {
            let loss = LossReport { at: now(), cause: LossCause::RestoredFromArchive };
            further.push(Op::Put(put(store.keys.loss_report(), &loss)));
        }
        self.switch_to(id, version, further).await
    }

    async fn switch_to(&self, id: GenerationId, version: u32, mut further: Vec<Op>) -> Result<(), ManagerError> {
        let history = History::after(self.history.as_ref(), ServingPeriod { id, version, since: now() });
        let config = patroni::shared_config(self.settings, self.settings.is_replicated());
        further.push(Op::Put(put(self.manager.store.keys.of_patroni(id, "config"), &config)));
        self.commit(&history, further).await
    }

    async fn commit(&self, history: &History, mut further: Vec<Op>) -> Result<(), ManagerError> {
        further.push(Op::Put(put(self.manager.store.keys.history(), history)));
        if self.transact(self.holds_lease(), further).await? {
            return Ok(());
        }
        Err(ManagerError::Unchanged(Box::new(ManagerError::LeaseLost)))
    }

    /// The lease also ends by itself.
    async fn end(&self) {
        if let Ok(client) = self.manager.store.client() {
            let _ = in_time(client.lease_revoke(self.lease)).await;
        }
    }

    /// Returns whether `condition` has held, and the history was still that of the beginning.
    async fn transact(&self, condition: Compare, success: Vec<Op>) -> Result<bool, ManagerError> {
        let store = &self.manager.store;
        let unchanged =
            Compare::new(store.keys.history(), CompareOp::Equal, CompareTarget::ModRevision(self.history_revision));
        let request = TxnRequest { compare: vec![condition, unchanged], success, failure: Vec::new() };
        Ok(in_time(store.client()?.txn(request)).await?.succeeded)
    }

    fn holds_lease(&self) -> Compare {
        Compare::new(self.manager.store.keys.operation(), CompareOp::Equal, CompareTarget::Lease(self.lease))
    }

    fn announce(&self, stage: OperationStage) -> Op {
        let request = put(self.manager.store.keys.operation(), &Operation { stage, ..self.record.clone() });
        Op::Put(PutRequest { lease: self.lease, ..request })
    }
}
