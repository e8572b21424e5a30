//! Asks all nodes at once.

use super::LogArchive;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use regrow_agent::other_agents;
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_model::{Name, Standing};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

impl LogArchive {
    /// Calls `ask` for each node, or `only` for one, with a client unless it is this node, and gives each response to `take`.
    /// Returns the nodes that did not answer within `limit`, and why.
    pub(super) async fn ask_nodes<T, F: Future<Output = Result<T, AgentError>>>(
        &self,
        only: Option<&Name>,
        limit: Duration,
        ask: impl Fn(Name, Option<Client>) -> F,
        mut take: impl FnMut(T),
    ) -> Result<BTreeMap<Name, String>, AgentError> {
        let (ask, mut requests, mut missing) = (&ask, FuturesUnordered::new(), BTreeMap::new());
        for (node, url) in self.urls(only).await? {
            requests.push(async move {
                let request = async {
                    let client = || self.agent.others.client(&url.map_err(AgentError::Unavailable)?);
                    let client = (node != self.agent.node).then(client).transpose()?;
                    ask(node.clone(), client).await
                };
                (tokio::time::timeout(limit, request).await, node)
            });
        }
        while let Some((response, node)) = requests.next().await {
            match response {
                Ok(Ok(response)) => take(response),
                Ok(Err(error)) => _ = missing.insert(node, error.to_string()),
                Err(_) => _ = missing.insert(node, format!("its agent did not answer within {limit:?}")),
            }
        }
        Ok(missing)
    }

    /// Failed nodes are included: they have lines too.
    async fn urls(&self, only: Option<&Name>) -> Result<BTreeMap<Name, Result<String, String>>, AgentError> {
        let look = self.agent.inspect(|reconciler| {
            let view = reconciler.view();
            let mut nodes: BTreeSet<_> = view.nodes.keys().chain([reconciler.node()]).collect();
            nodes.extend(view.assignments.values().map(|assignment| &assignment.node));
            let failed = view.members.iter().filter(|(_, it)| it.agent && it.standing == Standing::Failed);
            nodes.extend(failed.map(|(name, _)| name));
            nodes.into_iter().map(|node| (node.clone(), other_agents::url(view, node))).collect::<BTreeMap<_, _>>()
        });
        let mut urls = look.await?;
        let Some(node) = only else { return Ok(urls) };
        let unknown = || AgentError::NotFound(format!("there is no node `{node}`: `regrow node ls` lists them"));
        Ok([urls.remove_entry(node).ok_or_else(unknown)?].into())
    }
}
