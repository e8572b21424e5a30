//! Resource usage of nodes and instances: each agent measures its own node, and the queried agent gathers the results.

use super::Agent;
use super::other_agents::{self, OtherAgents};
use super::task::TaskSet;
use crate::background::{Task, Ticker};
use crate::samples::Sample;
use regrow_api::AgentError;
use regrow_api::wire::UsageQuery;
use regrow_control::reconcile::Reconciler;
use regrow_control::status::usage::{MissingUsage, NodeUsage, Usage};
use regrow_model::Name;
use regrow_node::clock::now;
use regrow_sys::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A node that takes longer counts as missing. Measuring alone takes a second.
const DEADLINE: Duration = Duration::from_secs(4);
/// Longest wait for the length of the queue.
const QUEUE_WAIT_MAX: Duration = Duration::from_millis(500);
/// Requests share a measurement that is not older, so that many of them are no load.
const SHARED: Duration = Duration::from_secs(1);

/// Takes the samples for the charts.
pub(super) fn task(agent: &Agent) -> Task {
    Task::new("samples", agent.clone(), sample).every(Duration::from_secs(15))
}

async fn sample(agent: Agent, mut ticker: Ticker) {
    let healthy = agent.published.healthy.clone();
    let count = move |it: &Reconciler| (lock(&healthy).total(it.view()), !it.view().jobs.is_empty());
    while let Ok((healthy, has_jobs)) = agent.inspect(count.clone()).await {
        let runs = match has_jobs {
            true => tokio::time::timeout(QUEUE_WAIT_MAX, agent.queue().length()).await.ok().and_then(Result::ok),
            false => Some(0),
        };
        agent.samples.add(Sample { at: now(), healthy, runs, load: regrow_node::load().unwrap_or_default() });
        ticker.tick().await;
    }
}

/// The resource usage of the nodes that a query selects. Nodes that do not answer in time are named.
pub(super) async fn gather(agent: &Agent, query: UsageQuery) -> Result<Usage, AgentError> {
    let UsageQuery { node: only, forwarded } = query;
    let look = agent.inspect(move |reconciler| {
        let (view, own) = (reconciler.view(), reconciler.node());
        let with_instances = view.active_assignments().map(|(_, assignment)| &assignment.node);
        let all: BTreeSet<&Name> = view.nodes.keys().chain(with_instances).collect();
        let others = all.into_iter().filter(|node| *node != own && !view.is_worker(own));
        let urls = others.map(|node| (node.clone(), other_agents::url(view, node)));
        (own.clone(), urls.collect::<BTreeMap<_, _>>())
    });
    let (own, mut urls) = look.await?;
    if forwarded {
        other_agents::check_addressee(only.as_ref(), &own)?;
        return Ok(Usage { nodes: vec![measure(agent).await?], missing: Vec::new() });
    }
    urls.retain(|node, _| only.as_ref().is_none_or(|only| only == node));
    let mut answers = TaskSet::new();
    if only.as_ref().is_none_or(|only| *only == own) {
        let agent = agent.clone();
        answers.spawn(async move { (own, measure(&agent).await) });
    }
    for (node, url) in urls {
        let others = agent.others.clone();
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

async fn measure(agent: &Agent) -> Result<NodeUsage, AgentError> {
    let mut last = agent.last_usage.lock().await;
    if let Some((_, usage)) = last.as_ref().filter(|(at, _)| at.elapsed() < SHARED) {
        return Ok(usage.clone());
    }
    let usage = agent.world.usage(&agent.node).await;
    let usage = usage.map_err(|error| AgentError::Unavailable(format!("cannot read /proc: {error}")))?;
    let usage = NodeUsage { load_history: agent.samples.all().iter().map(|sample| sample.load).collect(), ..usage };
    *last = Some((Instant::now(), usage.clone()));
    Ok(usage)
}

async fn ask(others: &OtherAgents, node: &Name, url: Result<String, String>) -> Result<NodeUsage, AgentError> {
    let client = others.client(&url.map_err(AgentError::Unavailable)?)?;
    let answer = client.get::<Usage>(&format!("/api/usage?forwarded=true&node={node}")).await;
    let nodes = answer.map_err(other_agents::refused)?.nodes;
    nodes.into_iter().next().ok_or_else(|| AgentError::Unavailable("its agent gave no answer".to_owned()))
}
