//! Hands keys to other nodes.

use super::{Answered, Shared};
use crate::client::agents;
use crate::decide::holders;
use crate::wire::AuthorityKeys;
use axum::extract::State;
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_client::keys::{CA_KEY, CA_OLD_KEY};
use regrow_control::access::Identity;
use regrow_control::doctor::Finding;
use regrow_encryption::MasterKeySource;

pub(super) async fn master(State(api): Shared, context: Extension<RequestContext>) -> Answered<Vec<String>> {
    asking_node(&api.agent, &context)?;
    Ok(Json(shared_master_keys(&api.agent)))
}

pub(super) async fn authority(State(api): Shared, context: Extension<RequestContext>) -> Answered<AuthorityKeys> {
    let node = asking_node(&api.agent, &context)?;
    if !api.agent.inspect(move |it| holders::wanted(it.view()).iter().any(|it| it.as_str() == node)).await? {
        return Err(AgentError::Refused("only the nodes of the store get the authority's key".to_owned()).into());
    }
    let keys = [CA_KEY, CA_OLD_KEY].into_iter().filter_map(|file| api.folder.read_if_there(file).ok()?);
    Ok(Json(AuthorityKeys { keys: keys.collect() }))
}

/// Keys from a command or a credential are not shared: they are meant to stay off the disks.
pub(super) fn shared_master_keys(agent: &Agent) -> Vec<String> {
    let masters = agent.master_keys();
    let is_shared = agent.shares_keys && matches!(masters.source(), MasterKeySource::File(_));
    let keys = is_shared.then(|| masters.read().ok()).flatten().unwrap_or_default();
    keys.iter().map(|key| key.to_text().expose().to_owned()).collect()
}

/// For `regrow doctor`: whether the authority's key is lost, or would be with this node.
pub(crate) async fn findings(agent: Agent) -> Vec<Finding> {
    let has_key = regrow_client::keys::Folder::of(&agent.data).path(CA_KEY).exists();
    let needs_key =
        agent.shares_keys && agent.inspect(|it| holders::wanted(it.view()).contains(&it.node())).await == Ok(true);
    if !has_key && !needs_key {
        return Vec::new();
    }
    let text = "running node has the authority's key (keys/ca.key): without it, no certificate is renewed";
    match agents::holders(&agent).await.as_deref() {
        Ok([]) => vec![Finding::problem(format!("no {text}")).with_fix("start a node that has it, or copy it back")],
        Ok([_]) if has_key && agent.others().await > 0 => {
            vec![
                Finding::note(format!("no other {text}"))
                    .with_fix("keep a copy elsewhere, and set `share-keys: true` on all nodes"),
            ]
        }
        _ => Vec::new(),
    }
}

fn asking_node(agent: &Agent, context: &RequestContext) -> Result<String, AgentError> {
    // Without the store, this agent may not know that the node was revoked.
    agent.check_store()?;
    match context.caller().identity() {
        Some(Identity::Node { name }) if agent.shares_keys => Ok(name.clone()),
        _ => Err(AgentError::Refused("keys go only to nodes, and only from an agent with --share-keys".to_owned())),
    }
}
