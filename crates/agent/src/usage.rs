//! What nodes and instances use: each agent measures its own node, and the one that is asked gathers the answers.

use super::Handle;
use super::other_agents::{self, OtherAgents};
use super::task::TaskSet;
use regrow_api::AgentError;
use regrow_api::wire::UsageQuery;
use regrow_control::status::usage::{MissingUsage, NodeUsage, Usage};
use regrow_model::Name;
use regrow_node::World;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// A node that takes longer counts as missing. Measuring alone takes a second.
const DEADLINE: Duration = Duration::from_secs(4);
/// Requests share a measurement that is not older, so that many of them are no load.
const SHARED: Duration = Duration::from_secs(1);

/// Measures this node, and asks the others.
#[derive(Clone)]
pub(super) struct UsageGatherer {
    world: World,
    others: OtherAgents,
    pub(super) history: super::dashboard::History,
    last: Arc<Mutex<Option<(Instant, NodeUsage)>>>,
}

impl UsageGatherer {
    pub(super) fn new(world: World, others: OtherAgents) -> UsageGatherer {
        UsageGatherer { world, others, history: Default::default(), last: Arc::default() }
    }

    /// What the nodes use that a query asks for. Those that do not answer in time are named.
    pub(super) async fn gather(&self, agent: &Handle, query: UsageQuery) -> Result<Usage, AgentError> {
        let UsageQuery { node: only, forwarded } = query;
        let look = agent.look(move |reconciler| {
            let (view, own) = (reconciler.view(), reconciler.node());
            let with_instances = view.active_assignments().map(|(_, assignment)| &assignment.node);
            let all: BTreeSet<&Name> = view.nodes.keys().chain(with_instances).collect();
            let others = all.into_iter().filter(|node| *node != own);
            let urls = others.map(|node| (node.clone(), other_agents::url(view, node)));
            (own.clone(), urls.collect::<BTreeMap<_, _>>())
        });
        let (own, mut urls) = look.await?;
        if forwarded {
            other_agents::check_addressee(only.as_ref(), &own)?;
            return Ok(Usage { nodes: vec![self.measure(&own).await?], missing: Vec::new() });
        }
        urls.retain(|node, _| only.as_ref().is_none_or(|only| only == node));
        let mut answers = TaskSet::new();
        if only.as_ref().is_none_or(|only| *only == own) {
            let gatherer = self.clone();
            answers.spawn(async move { (own.clone(), gatherer.measure(&own).await) });
        }
        for (node, url) in urls {
            let others = self.others.clone();
            answers.spawn(async move {
                let asking = tokio::time::timeout(DEADLINE, ask(&others, &node, url));
                let late = |_| Err(AgentError::Unavailable(format!("its agent has not answered within {DEADLINE:?}")));
                let answer = asking.await.unwrap_or_else(late);
                (node, answer)
            });
        }
        let mut usage = Usage::default();
        while let Some(Ok((node, answer))) = answers.join_next().await {
            match answer {
                Ok(answer) => usage.nodes.push(answer),
                Err(error) => usage.missing.push(MissingUsage { node, reason: error.to_string() }),
            }
        }
        usage.nodes.sort_by(|a, b| a.node.cmp(&b.node));
        usage.missing.sort_by(|a, b| a.node.cmp(&b.node));
        Ok(usage)
    }

    async fn measure(&self, own: &Name) -> Result<NodeUsage, AgentError> {
        let mut last = self.last.lock().await;
        if let Some((_, usage)) = last.as_ref().filter(|(at, _)| at.elapsed() < SHARED) {
            return Ok(usage.clone());
        }
        let usage = self.world.usage(own).await;
        let usage = usage.map_err(|error| AgentError::Unavailable(format!("cannot read /proc: {error}")))?;
        let usage = NodeUsage { load_history: self.history.all().iter().map(|sample| sample.load).collect(), ..usage };
        *last = Some((Instant::now(), usage.clone()));
        Ok(usage)
    }
}

async fn ask(others: &OtherAgents, node: &Name, url: Result<String, String>) -> Result<NodeUsage, AgentError> {
    let client = others.client(&url.map_err(AgentError::Unavailable)?)?;
    let answer = client.get::<Usage>(&format!("/api/usage?forwarded=true&node={node}")).await;
    let nodes = answer.map_err(other_agents::refused)?.nodes;
    nodes.into_iter().next().ok_or_else(|| AgentError::Unavailable("its agent gave no answer".to_owned()))
}
