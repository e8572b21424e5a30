//! Copies the snapshots of a worker between its relay and its off-site repository.

use super::repository;
use crate::client::{access, dispatch};
use crate::error::{OrderError, RepositoryError, in_repository};
use crate::order::{Operation, Outcome};
use regrow_agent::Agent;
use regrow_backup_planner::schedule::DueStep;
use regrow_backup_planner::{Relay, Request, TemporarySnapshot};
use regrow_model::Name;
use regrow_model::backup::RepositoryAddress;

/// The way between the data of a slot on a worker and an off-site repository.
pub(super) struct RelayTransfer<'a> {
    pub(super) agent: &'a Agent,
    pub(super) worker: &'a Name,
    pub(super) relay: &'a Relay,
    pub(super) target: &'a RepositoryAddress,
}

impl<'a> RelayTransfer<'a> {
    /// `None`: the step needs no relay.
    pub(super) fn of_step(agent: &'a Agent, due: &'a DueStep) -> Option<RelayTransfer<'a>> {
        Some(RelayTransfer { agent, worker: &due.slot.node, relay: due.relay.as_ref()?, target: &due.repository })
    }

    /// Copies a snapshot that the worker has made to the target. Returns its id there.
    pub(super) async fn upload(&self, snapshot: &str) -> Result<String, RepositoryError> {
        self.expire(snapshot).await?;
        self.copy(&self.relay.repository, self.target, snapshot).await
    }

    /// Copies a backup to the relay, and lets the worker open that. Returns its id there.
    pub(super) async fn download(&self, backup: &str) -> Result<String, RepositoryError> {
        let Relay { node, repository: relay, parent, .. } = self.relay;
        let prepared = repository::prepare(self.agent, node, self.worker, relay, parent.is_some()).await;
        prepared.map_err(in_repository(relay))?;
        let snapshot = self.copy(self.target, relay, backup).await?;
        self.expire(&snapshot).await?;
        Ok(snapshot)
    }

    async fn copy(
        &self,
        from: &RepositoryAddress,
        to: &RepositoryAddress,
        snapshot: &str,
    ) -> Result<String, RepositoryError> {
        let node = &self.relay.node;
        let source = access::of_node(self.agent, node, from).await.map_err(in_repository(from))?;
        let operation = Operation::Copy { from: source, snapshot: snapshot.to_owned() };
        let outcome = dispatch::operate(self.agent, node, to, operation).await;
        if matches!(outcome, Err(OrderError::Full(_))) {
            repository::free_unused_room(self.agent, node, to).await;
        }
        match outcome {
            Ok(Outcome::Copied(id)) => Ok(id),
            Ok(_) => Err(in_repository(to)(OrderError::Node { node: node.clone(), why: "it names no copy".into() })),
            Err(OrderError::InSource(error)) => Err(in_repository(from)(*error)),
            Err(error) => Err(in_repository(to)(error)),
        }
    }

    /// The snapshot is deleted when the relay has a newer one.
    async fn expire(&self, id: &str) -> Result<(), RepositoryError> {
        let snapshot = TemporarySnapshot {
            instance: self.relay.instance.clone(),
            app: self.relay.app.clone(),
            repository: self.relay.repository.clone(),
            id: id.to_owned(),
        };
        access::record(self.agent, Request::Expire(snapshot)).await.map_err(in_repository(&self.relay.repository))
    }
}
