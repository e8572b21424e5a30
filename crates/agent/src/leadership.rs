//! The agent's membership in the cluster: its lease, its name, and whether it leads.
//!
//! Flow: [`Leadership::begin`] takes a lease, claims the node's name and runs for leader; [`Leadership::keep`] keeps the lease
//! alive and runs again whenever there is no leader. What is put under the lease (the name, the node's record, the
//! leader's record) goes when the agent has been dead, or cut off, for [`LEASE_SECONDS`].
//!
//! All of that comes back with the next beat if somebody deletes it while the agent lives, as a client does that empties
//! the store.
//!
//! Guarantees: at most one agent has a name, and at most one leads, as far as the store can tell: whoever believes to
//! lead still has each of its commits compared with the leader's record (`Transaction::fence`).

use super::folder::Folder;
use super::record_store::Lease;
use super::staged_commits;
use super::store_contact::StoreContact;
use crate::claim::{Holder, NameTaken, RENEWAL, extend_fence, found};
use crate::inbox::Message;
use crate::migration::{self, StoredFormat};
use crate::store_contact::{LEASE, LEASE_SECONDS};
use regrow_control::reconcile::Input;
use regrow_model::key::{AGENTS, LEADER, Record};
use regrow_model::observed::Node;
use regrow_model::{Key, Name, Revision};
use regrow_node::fence::Fence;
use regrow_store::relocate::Switch;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, LeaseGrantRequest, LeaseId, Op, PutRequest,
    RangeRequest, Store, TxnRequest, Watch, WatchRequest,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

/// How long an agent that ends waits for the store to take its lease back.
const FAREWELL: Duration = Duration::from_secs(2);

/// Why an agent has no place.
#[derive(Debug, thiserror::Error)]
pub(super) enum LeadershipError {
    #[error(transparent)]
    NameTaken(NameTaken),
    #[error("a later release of Regrow has migrated the store to format {0}\n  install that release on this node")]
    NewerFormat(u32),
    /// The store cannot be asked. Retryable, as its own error says.
    #[error(transparent)]
    Store(#[from] Error),
}

/// See the module.
pub(super) struct Leadership {
    store: Arc<dyn Store>,
    node: Name,
    holder: Holder,
    record: Node,
    lease: Lease,
    fence: Fence,
    lead: Option<Revision>,
}

/// Renews the lease while a beat waits, as for a transaction that was sent to a member just before it failed.
async fn keep_alive(store: Arc<dyn Store>, lease: Lease, fence: Fence) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(RENEWAL / 2).await;
        let asked = Instant::now();
        if store.lease_keep_alive(lease.get()).await.is_ok() {
            extend_fence(&fence, asked + LEASE);
        }
    }
}

impl Leadership {
    /// `lease`: where whoever writes the node's record finds the lease.
    pub(super) fn new(
        store: Arc<dyn Store>,
        node: Name,
        folder: &Folder,
        record: Node,
        lease: Lease,
        fence: Fence,
    ) -> Leadership {
        // A copy of a folder with the store has a store of its own. So this node need not wait for its lease after a reboot.
        let lock = folder.lock_id().filter(|_| !record.hosts_store);
        let holder = Holder { node: node.to_string(), agent: folder.id().to_owned(), lock };
        Leadership { store, node, holder, record, lease, fence, lead: None }
    }

    /// Takes a lease and the name, and runs for leader. The answer is where the leader's record was created, if this
    /// agent leads.
    pub(super) async fn begin(&mut self) -> Result<Option<Revision>, LeadershipError> {
        self.lead = None;
        let first_write = match migration::stored_format(&*self.store).await? {
            StoredFormat::Unused(write) => Some(write),
            StoredFormat::Known => None,
            StoredFormat::Newer(number) => return Err(LeadershipError::NewerFormat(number)),
        };
        let asked = Instant::now();
        let granted = self.store.lease_grant(LeaseGrantRequest { id: LeaseId::NONE, ttl: LEASE_SECONDS }).await?;
        self.lease.set(granted.id);
        let name = format!("{AGENTS}{}", self.node);
        if self.holder.take_with(&*self.store, granted.id, &name, false, first_write).await?.is_none() {
            Leadership::end(&*self.store, &self.lease).await;
            return Err(LeadershipError::NameTaken(NameTaken(self.node.clone())));
        }
        extend_fence(&self.fence, asked + LEASE);
        self.lead = self.take(LEADER, true).await?;
        Ok(self.lead)
    }

    /// Until the inbox is gone. `contact` is told whether the store answers.
    pub(super) async fn keep(mut self, inbox: mpsc::Sender<Message>, switch: Switch, contact: StoreContact) {
        let mut moved = switch.changes();
        let mut watch: Option<Watch> = None;
        let mut lost = false;
        loop {
            let next = Instant::now() + RENEWAL;
            if watch.is_none() {
                watch = timeout(RENEWAL, self.store.watch(WatchRequest::key(LEADER))).await.ok().and_then(Result::ok);
            }
            tokio::select! {
                () = sleep_until(next) => {}
                () = inbox.closed() => return,
                // The leader's record has another creation now.
                Ok(()) = moved.changed() => {}
                item = async { match &mut watch { Some(watch) => watch.next().await, None => std::future::pending().await } } => {
                    if !matches!(item, Some(Ok(_))) {
                        watch = None;
                        sleep_until(next).await;
                    }
                }
            }
            if self.record.hosts_store != switch.is_hosted() {
                self.record.hosts_store = switch.is_hosted();
                // The next beat after a failure writes it.
                if self.record_node(Vec::new()).await.is_err() {
                    self.record.hosts_store = !self.record.hosts_store;
                }
            }
            let before = self.lead;
            let meanwhile = keep_alive(self.store.clone(), self.lease.clone(), self.fence.clone());
            let result = tokio::select! {
                result = self.beat() => result,
                never = meanwhile => match never {},
                () = inbox.closed() => return,
            };
            match &result {
                Ok(()) | Err(LeadershipError::NameTaken(_) | LeadershipError::NewerFormat(_)) => contact.record(None),
                Err(LeadershipError::Store(error)) => contact.record(Some(error.to_string())),
            }
            match result {
                Ok(()) if lost => {
                    tracing::info!("the store answers again");
                    lost = false;
                }
                Ok(()) => {}
                Err(LeadershipError::Store(Error::Closed)) => return,
                Err(LeadershipError::Store(error)) => {
                    if !lost {
                        tracing::warn!("the store does not answer: {error}; running instances are not affected");
                    }
                    lost = true;
                }
                Err(error @ (LeadershipError::NameTaken(_) | LeadershipError::NewerFormat(_))) => {
                    tracing::error!("{error}");
                    let _ = inbox.send(Message::Leave).await;
                    return;
                }
            }
            if self.lead != before && inbox.send(Message::Input(Input::Led(self.lead))).await.is_err() {
                return;
            }
        }
    }

    /// Gives everything back at once, so that others need not wait.
    pub(super) async fn end(store: &dyn Store, lease: &Lease) {
        // Where the store is not there, the lease ends by itself.
        let _ = timeout(FAREWELL, store.lease_revoke(lease.get())).await;
    }

    /// For an agent that ends while its instances go on: others may lead at once, and the node's record says that it is
    /// away and not dead. The next agent takes it from there; without one the lease ends by itself.
    pub(super) async fn rest(store: &dyn Store, lease: &Lease, node: Name, record: Node) {
        let record = Record::Node(node, Box::new(Node { away: true, ..record }));
        let put = PutRequest::new(record.key().to_string(), record.to_json());
        let put = PutRequest { lease: lease.get(), ..put };
        let led = Compare::new(LEADER, CompareOp::Equal, CompareTarget::Lease(lease.get()));
        let request = TxnRequest {
            compare: vec![led],
            success: vec![Op::Put(put.clone()), Op::DeleteRange(DeleteRangeRequest::key(LEADER))],
            failure: vec![Op::Put(put)],
        };
        let _ = timeout(FAREWELL, store.txn(request)).await;
    }

    async fn beat(&mut self) -> Result<(), LeadershipError> {
        let asked = Instant::now();
        match self.store.lease_keep_alive(self.lease.get()).await {
            Ok(_) => {
                extend_fence(&self.fence, asked + LEASE);
                self.restore_records().await?;
            }
            Err(Error::LeaseNotFound(_)) => {
                tracing::warn!("this agent's lease in the store had expired, or was revoked; registering again");
                self.begin().await?;
                self.record_node(Vec::new()).await?;
            }
            Err(error) => return Err(error.into()),
        }
        if self.lead.is_some() {
            staged_commits::finish(&*self.store).await?;
        }
        Ok(())
    }

    /// Writes those of this agent's records that are missing, and runs for leader if nobody leads.
    ///
    /// It reads first: etcd logs and syncs every transaction that could write, also one whose condition fails.
    async fn restore_records(&mut self) -> Result<(), LeadershipError> {
        let (name_key, node_key) = (format!("{AGENTS}{}", self.node), Key::Node(self.node.clone()).to_string());
        let reads =
            [name_key.as_str(), LEADER, node_key.as_str()].map(|key| Op::Range(RangeRequest::key(key.to_owned())));
        let request = TxnRequest { compare: Vec::new(), success: reads.into(), failure: Vec::new() };
        let mut answers = self.store.txn(request).await?.responses.into_iter();
        let [name, leader, node] = std::array::from_fn(|_| answers.next().and_then(found));
        let lease = self.lease.get();
        if name.is_none_or(|it| it.lease != lease) && self.take(&name_key, false).await?.is_none() {
            return Err(LeadershipError::NameTaken(NameTaken(self.node.clone())));
        }
        self.lead = match leader {
            Some(leader) if leader.lease == lease => Some(Revision(leader.create_revision.0)),
            Some(leader) if !self.holder.succeeds(&leader.value) => None,
            Some(_) | None => self.take(LEADER, true).await?,
        };
        if node.is_none() {
            self.record_node(vec![Compare::new(node_key, CompareOp::Equal, CompareTarget::Version(0))]).await?;
        }
        Ok(())
    }

    /// Puts the node's record under the lease, on a condition.
    async fn record_node(&self, compare: Vec<Compare>) -> Result<(), Error> {
        let record = Record::Node(self.node.clone(), Box::new(self.record.clone()));
        let put = PutRequest::new(record.key().to_string(), record.to_json());
        let success = vec![Op::Put(PutRequest { lease: self.lease.get(), ..put })];
        self.store.txn(TxnRequest { compare, success, failure: Vec::new() }).await.map(drop)
    }

    async fn take(&self, key: &str, anew: bool) -> Result<Option<Revision>, Error> {
        self.holder.take(&*self.store, self.lease.get(), key, anew).await
    }
}
