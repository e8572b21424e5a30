//! The members of a replicated store: each is a process of etcd that an agent runs.
//!
//! **Flow.** The record `desired/store-members` says which nodes have a member. [`process`] runs the one of this node, and
//! starts it before the agent asks for its store, so that a cluster whose machines were all off comes back. [`replace`] is
//! the leader's part: it replaces members by the steps of [`regrow_scheduler::store`]. [`space`] ends the alarm of a
//! full store.
//!
//! **Guarantees.** A member goes on while its agent is restarted, as instances do. It stops only when the record gives its
//! place to another node, or when the store was moved away. For new keys or an [`update`], one member restarts at a time.

mod compact;
mod defragment;
mod etcd;
mod process;
mod recovery;
mod replace;
mod space;
mod update;

pub(super) use process::MemberProcess;
pub use recovery::REQUEST as RECOVERY_REQUEST;
pub(super) use recovery::task as recovery_task;
pub use replace::addresses;
pub(crate) use replace::expel_member;
pub(super) use space::task as space_task;
pub use update::installed_version;

use super::Agent;
use super::record_store::Lease;
use crate::background::{Task, Ticker};
use regrow_client::credentials::{Access, Endpoints};
use regrow_model::Name;
use regrow_model::desired::StoreMembers;
use regrow_model::key::Record;
use regrow_model::observed::StoreMember;
use regrow_store::relocate::Switch;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Op, PutRequest, Revision, Store, TxnRequest,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use update::UpdateWatch;

/// How often it is looked whether all is as the record says.
const LOOK: Duration = Duration::from_secs(1);

/// After the store was moved away, agents may still read in the old one where it went.
const AFTER_MOVE: Duration = Duration::from_secs(60);

/// Held by the node that restarts its member, under the lease of its agent.
const TURN: &str = "/regrow/store-member-restarts";

/// How long a member may take to answer again until another one may restart.
const TURN_MAX: Duration = Duration::from_secs(60);

/// How long the members may take to say that they run.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The fewest members of which one can restart without a pause of the store.
const REDUNDANT_MEMBERS: usize = 3;

/// Why the member restarts.
#[derive(Clone, Copy, PartialEq)]
enum Restart {
    /// It has not read the newest `keys/ca.pem` or `keys/ca.crl`.
    NewKeys,
    /// The same for longer than [`TURN_MAX`]. It waits no more for its turn: agents with new certificates are locked out.
    OverdueKeys,
    /// Its program or a library was updated.
    Update,
}

/// Runs the member of a node as the record says.
pub(super) struct MemberSupervisor {
    pub(super) node: Name,
    pub(super) agent: Agent,
    pub(super) switch: Switch,
    pub(super) lease: Lease,
    pub(super) access: Access,
    pub(super) process: MemberProcess,
}

impl MemberSupervisor {
    pub(super) fn tasks(self) -> [Task; 4] {
        let replacement = replace::MemberReplacement::new(self.agent.clone(), self.switch.clone(), self.access.clone());
        [
            compact::task(self.agent.clone()),
            defragment::task(self.agent.clone(), self.access.clone()),
            Task::new("store-replace", Arc::new(replacement), async |it, ticker| it.run(ticker).await)
                .on_leader()
                .every(replace::PERIOD),
            Task::new("store-member", Arc::new(self), async |it, ticker| it.follow(ticker).await).every(LOOK),
        ]
    }

    /// Runs the member of this node as the record says.
    async fn follow(&self, mut ticker: Ticker) {
        let mut absent_since = None;
        let mut outdated_since = None;
        let mut updates = UpdateWatch::default();
        loop {
            ticker.tick().await;
            let node = self.node.clone();
            let told = self.agent.inspect(move |reconciler| {
                let view = reconciler.view();
                let status = view.store_member_status.get(&node).map(|entry| (*entry.value).clone());
                let is_unknown = view.unknown.contains_key(&regrow_model::Key::StoreMembers);
                (view.store_members.as_ref().map(|entry| entry.value.clone()), status, is_unknown)
            });
            let Ok((record, status, is_unknown)) = told.await else { return };
            if is_unknown {
                continue;
            }
            match &record {
                Some(record) => {
                    absent_since = None;
                    let own = record.members.iter().find(|member| member.node == self.node);
                    self.process.run_as(own.map(|member| (member, record.token.as_str()))).await;
                }
                // Somebody may have emptied the store. As long as it is here, its members are needed.
                None if self.may_have_store().await => absent_since = None,
                // It was never used.
                None if !self.process.has_run().await => self.process.run_as(None).await,
                None if absent_since.get_or_insert_with(Instant::now).elapsed() > AFTER_MOVE => {
                    self.process.run_as(None).await;
                }
                None => {}
            }
            match record.filter(|record| record.in_use) {
                Some(record) if self.process.has_old_authorities().await => {
                    let since = *outdated_since.get_or_insert_with(Instant::now);
                    let _ = self.record(self.process.status().await).await;
                    let reason = if since.elapsed() > TURN_MAX { Restart::OverdueKeys } else { Restart::NewKeys };
                    self.restart_in_turn(&record, reason).await;
                }
                Some(record) if record.members.len() >= REDUNDANT_MEMBERS => {
                    outdated_since = None;
                    if let Some(process) = self.process.id().await
                        && updates.is_due(process).await
                    {
                        self.restart_in_turn(&record, Restart::Update).await;
                    }
                }
                _ => outdated_since = None,
            }
            let now = self.process.status().await;
            if now != status {
                // The next look tries again.
                let _ = self.record(now).await;
            }
        }
    }

    /// Whether the store is at this node's member, or that is not known.
    async fn may_have_store(&self) -> bool {
        let Some(client) = self.process.client().await else { return false };
        addresses(&self.switch).await.map_or(true, |urls| urls.contains(&client))
    }

    /// Restarts the member if all of them run, and holds the turn until it answers again: only one is away at a time.
    async fn restart_in_turn(&self, record: &StoreMembers, reason: Restart) {
        // One that was taken just before the answer was given up.
        self.end_turn().await;
        let lease = self.lease.get();
        let free = Compare::new(TURN, CompareOp::Equal, CompareTarget::CreateRevision(Revision(0)));
        let take = Op::Put(PutRequest { lease, ..PutRequest::new(TURN, self.node.to_string()) });
        let request = TxnRequest { compare: vec![free], success: vec![take], failure: Vec::new() };
        let taken = async {
            self.all_answer(record).await && self.switch.txn(request).await.is_ok_and(|taken| taken.succeeded)
        };
        if reason != Restart::OverdueKeys && !tokio::time::timeout(ANSWER_MAX, taken).await.unwrap_or(false) {
            return;
        }
        let why = match reason {
            Restart::NewKeys | Restart::OverdueKeys => "keys/ca.pem or keys/ca.crl has changed",
            Restart::Update => "etcd or one of its libraries was updated",
        };
        tracing::info!("restarting the store's member on this node: {why}");
        self.process.restart().await;
        let start = Instant::now();
        loop {
            let own = record.members.iter().find(|member| member.node == self.node);
            self.process.run_as(own.map(|member| (member, record.token.as_str()))).await;
            if self.all_answer(record).await || start.elapsed() > TURN_MAX {
                break;
            }
            tokio::time::sleep(LOOK).await;
        }
        self.end_turn().await;
    }

    /// Ends this node's turn, and no other node's. It ends with this agent's lease at the latest.
    async fn end_turn(&self) {
        let is_own = CompareTarget::Value(self.node.to_string().into());
        let request = TxnRequest {
            compare: vec![Compare::new(TURN, CompareOp::Equal, is_own)],
            success: vec![Op::DeleteRange(DeleteRangeRequest::key(TURN))],
            failure: Vec::new(),
        };
        let _ = tokio::time::timeout(ANSWER_MAX, self.switch.txn(request)).await;
    }

    async fn all_answer(&self, record: &StoreMembers) -> bool {
        let urls = record.members.iter().map(|member| member.client.clone()).collect();
        let Ok(remote) = self.access.open(&Endpoints(urls), "--store") else { return false };
        remote.members().await.iter().all(|member| member.answer.is_ok())
    }

    async fn record(&self, status: Option<StoreMember>) -> Result<(), regrow_store::Error> {
        let key = regrow_model::Key::StoreMember(self.node.clone()).to_string();
        let Some(status) = status else {
            return self.switch.delete_range(DeleteRangeRequest::key(key)).await.map(drop);
        };
        let value = Record::StoreMember(self.node.clone(), status).to_json();
        self.switch.put(PutRequest { lease: self.lease.get(), ..PutRequest::new(key, value) }).await.map(drop)
    }
}
