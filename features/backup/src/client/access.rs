//! The recovery key, and the credentials that go into an order.

use crate::error::OrderError;
use crate::order::{RepositoryAccess, RepositoryServer};
use regrow_agent::{Agent, other_agents};
use regrow_backup_planner::Request;
use regrow_control::reconcile::Command;
use regrow_model::backup::{BackupPlace, RepositoryAddress};
use regrow_model::secret::SealedValue;
use regrow_model::spec::TextOrSecret;
use regrow_model::{Name, View};
use regrow_scheduler::data_slot;
use regrow_text::Secret;
use ring::hmac;
use std::collections::BTreeMap;

const KEY_LABEL: &str = "backups/key";

/// The password of all repositories. The first call creates it.
pub(crate) async fn recovery_key(agent: &Agent) -> Result<Secret, OrderError> {
    if stored_key(agent).await?.is_none() {
        let new = Secret::new(hex::encode(regrow_sys::random::random_bytes::<32>()));
        let sealed = agent.seal(KEY_LABEL, new).await.map_err(OrderError::Agent)?;
        record(agent, Request::CreateKey(sealed)).await?;
    }
    // Another agent may have been quicker.
    let sealed = stored_key(agent).await?.ok_or_else(|| OrderError::Agent("the store has no recovery key".into()))?;
    agent.unseal(KEY_LABEL, &sealed).await.map_err(OrderError::Agent)
}

/// Commits a change, and waits until this agent's view has it.
pub(crate) async fn record(agent: &Agent, request: Request) -> Result<(), OrderError> {
    let answer = agent.ask(Command::Backup(Box::new(request))).await?;
    let mut published = agent.published.revision.clone();
    let seen = published.wait_for(|seen| Some(*seen) >= answer.revision).await;
    seen.map(drop).map_err(|_| OrderError::Agent("the agent is ending".into()))
}

/// The access of one node to a repository.
pub(crate) async fn of_node(
    agent: &Agent,
    node: &Name,
    address: &RepositoryAddress,
) -> Result<RepositoryAccess, OrderError> {
    let key = recovery_key(agent).await?;
    let is_worker = is_worker(agent, node).await?;
    let (server, environment) = match &address.place {
        BackupPlace::Node(holder) if holder == node => (RepositoryServer::OwnAgent, BTreeMap::new()),
        BackupPlace::Node(holder) => (RepositoryServer::Agent(agent_url(agent, holder).await?), BTreeMap::new()),
        BackupPlace::Offsite(_) if is_worker => {
            return Err(OrderError::Agent(format!("the worker {node} gets no credentials for an off-site repository")));
        }
        BackupPlace::Offsite(target) => (RepositoryServer::Offsite(target.clone()), target_environment(agent).await?),
    };
    let password = if is_worker { worker_password(&key, address) } else { key.expose().to_owned() };
    Ok(RepositoryAccess { server, name: address.name.clone(), password, environment })
}

/// It opens only this repository.
pub(crate) fn worker_password(recovery_key: &Secret, address: &RepositoryAddress) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, recovery_key.expose().as_bytes());
    hex::encode(hmac::sign(&key, address.name.as_bytes()))
}

pub(crate) async fn is_worker(agent: &Agent, node: &Name) -> Result<bool, OrderError> {
    let node = node.clone();
    Ok(agent.inspect(move |reconciler| reconciler.view().is_worker(&node)).await?)
}

pub(crate) async fn agent_url(agent: &Agent, node: &Name) -> Result<String, OrderError> {
    let wanted = node.clone();
    let url = agent.inspect(move |reconciler| other_agents::url(reconciler.view(), &wanted)).await?;
    url.map_err(|why| OrderError::Node { node: node.clone(), why })
}

async fn stored_key(agent: &Agent) -> Result<Option<SealedValue>, OrderError> {
    Ok(agent.inspect(|reconciler| Some(reconciler.view().recovery_key.as_ref()?.value.value.clone())).await?)
}

async fn target_environment(agent: &Agent) -> Result<BTreeMap<String, String>, OrderError> {
    let read = |view: &View| {
        let root = view.cluster.as_ref().map(|cluster| cluster.root.clone()).unwrap_or_default();
        (data_slot::settings(view).environment, root)
    };
    let (variables, root) = agent.inspect(move |reconciler| read(reconciler.view())).await?;
    let mut environment = BTreeMap::new();
    for (name, value) in variables {
        let text = match value {
            TextOrSecret::Text(text) => text,
            TextOrSecret::Secret(secret) => {
                agent.secrets.one(&name, &secret, &root).await.map_err(OrderError::Agent)?.expose().to_owned()
            }
        };
        environment.insert(name, text);
    }
    Ok(environment)
}
