//! Asks all nodes at once.

use super::LogArchive;
use regrow_agent::other_agents;
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_model::{Name, Standing};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

impl LogArchive {
    /// [`regrow_agent::Agent::ask_nodes`] for each node, or `only` for one.
    pub(super) async fn ask_nodes<T, F: Future<Output = Result<T, AgentError>>>(
        &self,
        only: Option<&Name>,
        limit: Duration,
        ask: impl Fn(Name, Option<Client>) -> F,
        take: impl FnMut(T),
    ) -> Result<BTreeMap<Name, String>, AgentError> {
        Ok(self.agent.ask_nodes(self.urls(only).await?, limit, ask, take).await)
    }

    /// Failed nodes are included: they have lines too.
    async fn urls(&self, only: Option<&Name>) -> Result<BTreeMap<Name, Result<String, String>>, AgentError> {
        let look = self.agent.inspect(|reconciler| {
            let view = reconciler.view();
            let mut nodes: BTreeSet<_> =
                view.nodes.keys().filter(|_| !view.is_worker(reconciler.node())).chain([reconciler.node()]).collect();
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
