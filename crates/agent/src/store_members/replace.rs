//! The leader's part: members whose nodes are gone for good are replaced.

use super::super::Agent;
use crate::background::Ticker;
use regrow_model::Name;
use regrow_model::desired::NodeGoal;

use regrow_client::credentials::{Access, Endpoints};
use regrow_control::reconcile::Command;
use regrow_model::desired::StoreMembers;
use regrow_node::clock::now;
use regrow_scheduler::store::{Listed, Step, next, restored};
use regrow_store::relocate::{Mover, PLACE, StoreAddress, Switch};
use regrow_store::{RangeRequest, Remote, Store};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often the leader asks the members.
pub(super) const PERIOD: Duration = Duration::from_secs(3);

pub(super) struct MemberReplacement {
    agent: Agent,
    switch: Switch,
    access: Access,
}

impl MemberReplacement {
    pub(super) fn new(agent: Agent, switch: Switch, access: Access) -> MemberReplacement {
        MemberReplacement { agent, switch, access }
    }

    /// Runs until the agent ends.
    pub(super) async fn run(&self, mut ticker: Ticker) {
        let mut connection = None;
        loop {
            ticker.tick().await;
            let Ok(announced) = addresses(&self.switch).await else { continue };
            let told = self.agent.inspect(move |reconciler| {
                let view = reconciler.view();
                let record = view.store_members.as_ref().map(|record| (*record.value).clone());
                reconciler.leads().then(|| (record, restored(view, &announced)))
            });
            let Ok(told) = told.await else { return };
            let result = match told {
                Some((Some(record), _)) => self.step(&record, &mut connection).await,
                Some((None, Some(restored))) => {
                    let why = "the record of the store's members was missing, and is restored";
                    self.write(Some(restored), why.to_owned()).await
                }
                Some((None, None)) | None => continue,
            };
            if let Some(why) = ticker.report(&result) {
                tracing::warn!("the store's members stay as they are: {why}");
            }
        }
    }

    /// `connection`: that of the last step, with its URLs, if it has worked.
    async fn step(&self, record: &StoreMembers, connection: &mut Option<(Vec<String>, Remote)>) -> Result<(), String> {
        let announced = addresses(&self.switch).await.map_err(|error| error.to_string())?;
        let urls: Vec<String> = record.members.iter().map(|member| member.client.clone()).collect();
        let remote = match connection.take() {
            Some((known, remote)) if known == urls => remote,
            _ => self.access.open(&Endpoints(urls.clone()), "--store").map_err(|failure| failure.to_string())?,
        };
        let is_here = urls.iter().any(|url| announced.contains(url));
        let listed = if is_here { list(&remote).await? } else { Vec::new() };
        let look = move |reconciler: &regrow_control::reconcile::Reconciler| {
            next(reconciler.view(), &listed, &announced, now())
        };
        let step = self.agent.inspect(look).await.map_err(|error| error.to_string())?;
        *connection = step.is_none().then(|| (urls, remote.clone()));
        let text = |error: regrow_store::Error| error.to_string();
        match step {
            None => Ok(()),
            Some(Step::Remove { id, record, why }) => {
                remote.member_remove(id).await.map_err(text)?;
                tracing::warn!("{why}");
                match record {
                    Some(record) => self.write(Some(record), why).await,
                    None => Ok(()),
                }
            }
            Some(Step::Add { peer, as_learner, record, why }) => {
                remote.member_add(&peer, as_learner).await.map_err(text)?;
                tracing::info!("{why}");
                self.write(Some(record), why).await
            }
            Some(Step::Promote(id)) => remote.member_promote(id).await.map_err(text),
            Some(Step::Write { record, why }) => self.write(Some(record), why).await,
            Some(Step::End) => {
                self.write(None, "the store was moved away from its members: they stop".to_owned()).await
            }
            Some(Step::Announce(urls)) => {
                tracing::info!("the store has other members now: {}", urls.join(","));
                let to = StoreAddress { urls, host: None };
                let target =
                    self.access.open(&Endpoints(to.urls.clone()), "--store").map_err(|failure| failure.to_string())?;
                let id = format!("members-{}", now().0);
                let mover = Mover::new(remote, target, to, id, "the leader".to_owned());
                mover.readdress().await.map_err(|error| error.to_string())
            }
        }
    }

    async fn write(&self, record: Option<StoreMembers>, why: String) -> Result<(), String> {
        let command = Command::StoreMembers { record: record.map(Box::new), why };
        self.agent.command(command).await.map(drop).map_err(|error| error.to_string())
    }
}

/// Takes the member of a revoked node out of the store at once, also if no other node can take its place. The leader cannot be
/// left to do it: it may be that node.
pub(crate) async fn expel_member(agent: &Agent, access: &Access, node: &Name) -> Result<(), String> {
    let text = |error: regrow_api::AgentError| error.to_string();
    let record = agent.inspect(|it| it.view().store_members.clone()).await.map_err(text)?;
    let Some(mut record) = record.filter(|record| record.in_use).map(|record| StoreMembers::clone(&record)) else {
        return Ok(());
    };
    let Some(member) = record.members.extract_if(.., |member| member.node == *node).next() else { return Ok(()) };
    let urls = record.members.iter().map(|member| member.client.clone()).collect();
    let remote = access.open(&Endpoints(urls), "--store").map_err(|failure| failure.to_string())?;
    let (its, others): (Vec<_>, Vec<_>) =
        list(&remote).await?.into_iter().partition(|it| it.peers.contains(&member.peer));
    // Another node with the authority's key was quicker.
    if its.is_empty() {
        return Ok(());
    }
    if others.iter().filter(|other| other.answers).count() <= others.len() / 2 {
        return Err(format!("the store would have no majority without its member on {node}"));
    }
    let why = format!("the store's member on {node} is removed: the node is revoked");
    // A node that is to stop gets no new member.
    let stop = Command::NodeGoal { node: node.clone(), goal: Some(NodeGoal::Stop), why: Some("revoked".to_owned()) };
    if let Err(error) = agent.command(stop).await {
        tracing::debug!("cannot stop the revoked node {node}: {error}");
    }
    for listed in its {
        remote.member_remove(listed.id).await.map_err(|error| error.to_string())?;
    }
    tracing::warn!("{why}");
    agent.command(Command::StoreMembers { record: Some(Box::new(record)), why }).await.map(drop).map_err(text)
}

/// The members as etcd lists them, and which of them answer.
async fn list(remote: &Remote) -> Result<Vec<Listed>, String> {
    let members = remote.member_list().await.map_err(|error| error.to_string())?;
    let answers: BTreeSet<u64> =
        remote.members().await.into_iter().filter_map(|member| Some(member.answer.ok()?.id)).collect();
    let listed = members.into_iter().map(|member| Listed {
        id: member.id,
        name: member.name,
        peers: member.peer_urls,
        is_learner: member.is_learner,
        answers: answers.contains(&member.id),
    });
    Ok(listed.collect())
}

/// Where all agents reach the store; empty if one of them hosts it.
pub async fn addresses(switch: &Switch) -> Result<Vec<String>, regrow_store::Error> {
    let standing = match switch.standing() {
        // This node has joined after the last move.
        None if !switch.is_hosted() => {
            let found = switch.range(RangeRequest::key(PLACE)).await?;
            found.kvs.first().and_then(|kv| serde_json::from_slice(&kv.value).ok())
        }
        known => known,
    };
    let place = standing.map(|standing| standing.recorded.unwrap_or(standing.place));
    Ok(place.filter(|place| place.host.is_none()).map(|place| place.urls).unwrap_or_default())
}
