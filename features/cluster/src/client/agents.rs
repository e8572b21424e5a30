//! Asks the agents that may have keys.

use crate::decide::holders;
use crate::wire::{Hop, REACH, unavailable};
use futures_util::future::join_all;
use regrow_agent::Agent;
use regrow_agent::other_agents::refused;
use regrow_api::AgentError;
use regrow_client::context::{AgentUrls, CLUSTER_INFO, ClusterInfo};
use regrow_client::exit::Code;
use regrow_client::keys::{CA_KEY, Folder};
use regrow_model::{Name, View};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::timeout;

/// Most agents that are named or asked, whatever the size of the cluster.
pub(crate) const ASKED_MAX: usize = 7;
const INFO_MAX: Duration = Duration::from_secs(3);
const ANSWER_MAX: Duration = Duration::from_secs(8);

/// The agents that are most likely to stay, and to have keys.
pub(crate) async fn lasting(agent: &Agent) -> Result<Vec<(Name, AgentUrls)>, AgentError> {
    agent.inspect(|it| lasting_in(it.view())).await
}

pub(crate) fn lasting_in(view: &View) -> Vec<(Name, AgentUrls)> {
    let urls = holders::by_permanence(view).into_iter().filter_map(|name| {
        let node = &view.nodes[name];
        let http = node.http.clone().filter(|url| url.starts_with("https://"))?;
        Some((name.clone(), AgentUrls { http, etcd: node.etcd.first().cloned() }))
    });
    urls.take(ASKED_MAX).collect()
}

/// The lasting ones without this one.
pub(crate) async fn others(agent: &Agent) -> Result<Vec<(Name, String)>, AgentError> {
    let others = lasting(agent).await?.into_iter().filter(|(node, _)| *node != agent.node);
    Ok(others.map(|(node, urls)| (node, urls.http)).collect())
}

/// The nodes that answer, and have the authority's key.
pub(crate) async fn holders(agent: &Agent) -> Result<Vec<Name>, AgentError> {
    let has_key = |(node, url): (Name, String)| async move {
        let info: ClusterInfo =
            timeout(INFO_MAX, agent.others.client(&url).ok()?.get(CLUSTER_INFO)).await.ok()?.ok()?;
        (info.has_authority_key && info.node == node).then_some(node)
    };
    let mut holders =
        Vec::from_iter(join_all(others(agent).await?.into_iter().map(has_key)).await.into_iter().flatten());
    holders.extend(Folder::of(&agent.data).path(CA_KEY).exists().then(|| agent.node.clone()));
    holders.sort();
    Ok(holders)
}

/// Succeeds if a node's agent answers at its address. That node itself asks the others to try.
pub(crate) async fn reach(agent: &Agent, node: Name, hop: Hop) -> Result<(), AgentError> {
    let (urls, route, limit) = if node == agent.node && !hop.forwarded {
        let urls = others(agent).await?.into_iter().map(|(_, url)| url).collect();
        (urls, format!("{REACH}/{node}?forwarded=true"), ANSWER_MAX)
    } else {
        let url = agent.inspect(move |it| it.view().nodes.get(&node).map(|record| record.http.clone())).await?;
        (Vec::from_iter(url.ok_or_else(|| unavailable("it is not in the cluster"))?), CLUSTER_INFO.to_owned(), INFO_MAX)
    };
    let mut result = Ok(());
    for url in urls {
        result = match timeout(limit, agent.others.client(&url)?.get::<serde_json::Value>(&route)).await {
            Ok(Err(failure)) if matches!(failure.code, Code::Unreachable | Code::TimedOut) => {
                Err(unavailable(failure.summary()))
            }
            Ok(_) => return Ok(()),
            Err(_) => Err(unavailable(format!("the agent at {url} does not answer"))),
        };
    }
    result
}

/// Passes a request on to a node with the authority's key. Errors: `NotFound`, there is none.
pub(crate) async fn forward<T: DeserializeOwned>(
    agent: &Agent,
    route: &str,
    body: &impl Serialize,
    hop: Hop,
) -> Result<T, AgentError> {
    let holders = if hop.forwarded { Vec::new() } else { holders(agent).await? };
    let mut result = Err(AgentError::NotFound("no running agent has the authority's key (keys/ca.key)".to_owned()));
    for (node, url) in others(agent).await? {
        if holders.contains(&node) && matches!(result, Err(AgentError::NotFound(_) | AgentError::Unavailable(_))) {
            result = post(agent, &url, route, body).await;
        }
    }
    result
}

pub(crate) async fn post<T: DeserializeOwned>(
    agent: &Agent,
    url: &str,
    route: &str,
    body: &impl Serialize,
) -> Result<T, AgentError> {
    if !url.starts_with("https://") {
        return Err(AgentError::Refused(format!("the agent at {url} has no TLS")));
    }
    let answer = timeout(ANSWER_MAX, agent.others.client(url)?.post(&format!("{route}?forwarded=true"), body)).await;
    answer.map_err(|_| unavailable(format!("the agent at {url} did not answer in time")))?.map_err(refused)
}
