//! The steps of `regrow node remove` that concern keys and tokens.

use super::{Answered, Shared};
use crate::client::agents;
use crate::wire::{EXPEL, Expelled, Hop, RETIRE, Removal, unavailable};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use regrow_agent::other_agents::{self, refused};
use regrow_agent::{expulsion, issued};
use regrow_api::AgentError;
use regrow_api::mount::{Query, name, read};
use regrow_client::keys::{CA_KEY, CA_OLD_KEY, revocation};
use regrow_control::reconcile::Command;
use regrow_model::CauseId;
use regrow_model::desired::NodeGoal;
use regrow_node::clock::now;
use regrow_scheduler::node_goal::node_goal;
use regrow_scheduler::registry::{Operation, Request};

/// Makes a node that may stop erase the authority's key, if that is shared and another node has it.
/// Answers whether it is without the key.
pub(super) async fn retire(State(api): Shared, Query(hop): Query<Hop>, body: Bytes) -> Answered<bool> {
    let (agent, removal): (_, Removal) = (&api.agent, read(body)?);
    if removal.node != agent.node && !hop.forwarded {
        let node = removal.node.clone();
        let url = agent.inspect(move |it| other_agents::url(it.view(), &node)).await?.map_err(unavailable)?;
        return Ok(Json(agents::post(agent, &url, RETIRE, &removal).await?));
    }
    other_agents::check_addressee(Some(&removal.node), &agent.node)?;
    let may_stop = agent.inspect(|it| {
        node_goal(it.view(), it.node(), Some(NodeGoal::Stop), None, &CauseId::new(now(), 0), now()).is_ok()
    });
    if !may_stop.await? {
        return Ok(Json(false));
    }
    let mut retired = api.retired.lock().await;
    *retired = Some(std::time::Instant::now());
    // While the lock is held, this node tells nobody that it has the key. So two nodes cannot rely on each other.
    if agent.shares_keys && agents::holders(agent).await?.iter().any(|holder| *holder != agent.node) {
        let mut files = [CA_OLD_KEY, CA_KEY].into_iter().filter(|file| api.folder.path(file).exists());
        files.try_for_each(|file| api.folder.remove(file)).map_err(refused)?;
    }
    Ok(Json(!api.folder.path(CA_KEY).exists()))
}

/// Revokes a node that has left. The agent's own task then changes the gossip key.
pub(super) async fn expel(State(api): Shared, Query(hop): Query<Hop>, body: Bytes) -> Answered<Expelled> {
    let (agent, removal): (_, Removal) = (&api.agent, read(body)?);
    agent.check_store()?;
    let node = removal.node.clone();
    if agent.inspect(move |it| it.view().nodes.contains_key(&node)).await? {
        return Err(unavailable(format!("node {} is still in the cluster", removal.node)).into());
    }
    if !api.folder.path(CA_KEY).exists() {
        return Ok(Json(agents::forward(agent, EXPEL, &removal, hop).await?));
    }
    let node = &removal.node;
    issued::fetch(&*agent.store, &api.folder).await.map_err(unavailable)?;
    let tokens = expulsion::revoke_tokens(&agent.store, node).await.map_err(unavailable)?;
    let last = api.folder.issued_to_nodes().into_iter().rfind(|(_, info)| info.subject == node.as_str());
    if last.is_some() {
        let request = Request { node: node.into(), operation: Operation::DeregisterNode };
        match agent.command(Command::Registry(Box::new(request))).await {
            Ok(_) | Err(AgentError::NotFound(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let certificates = revocation::revoke_node(&api.folder, node.as_str()).map_err(refused)?;
    regrow_agent::publish_revocations(&api.folder, &*agent.store).await.map_err(unavailable)?;
    Ok(Json(Expelled { certificates, tokens, worker: last.is_some_and(|(_, info)| info.is_of_worker()) }))
}

pub(super) async fn tokens(State(api): Shared, Path(node): Path<String>) -> Answered<Vec<String>> {
    let node = name(&node)?;
    api.agent.check_store()?;
    Ok(Json(expulsion::valid_tokens(&api.agent.store, &node).await.map_err(unavailable)?))
}

pub(super) async fn keep_tokens(State(api): Shared, Path(node): Path<String>) -> Answered<()> {
    let node = name(&node)?;
    api.agent.check_store()?;
    Ok(Json(expulsion::detach_tokens(&api.agent.store, &node).await.map_err(unavailable)?))
}
