//! Has an order carried out, on this node or by the agent of another.

use super::{access, local};
use crate::error::OrderError;
use crate::order::{ORDERS, Operation, Order, Outcome};
use futures_util::StreamExt;
use regrow_agent::{Agent, other_agents};
use regrow_model::Name;
use regrow_model::backup::RepositoryAddress;
use std::fmt::Display;
use std::time::Duration;

/// A node that sends nothing for so long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const RESULT_BYTES_MAX: usize = 256 << 10;

/// Runs restic on a node.
pub(crate) async fn operate(
    agent: &Agent,
    node: &Name,
    repository: &RepositoryAddress,
    operation: Operation,
) -> Result<Outcome, OrderError> {
    let access = access::of_node(agent, node, repository).await?;
    send(agent, node, Order::Restic(access, operation)).await
}

/// The order is cancelled when the future is dropped.
pub(crate) async fn send(agent: &Agent, node: &Name, order: Order) -> Result<Outcome, OrderError> {
    if *node == agent.node {
        return local::carry_out(agent, order).await;
    }
    let failed = |why: &dyn Display| OrderError::Node { node: node.clone(), why: why.to_string() };
    let client = agent.others.client(&access::agent_url(agent, node).await?)?;
    let response = client.download(&format!("{ORDERS}/{node}"), serde_json::json!(order)).await;
    let mut chunks = response.map_err(|failure| failed(&other_agents::refused(failure)))?.boxed();
    let mut result = Vec::new();
    let silent = |_| failed(&"its agent has stopped responding");
    while let Some(chunk) = tokio::time::timeout(SILENCE_MAX, chunks.next()).await.map_err(silent)? {
        let chunk = chunk.map_err(|_| failed(&"the connection to its agent was lost"))?;
        result.extend(if result.is_empty() { chunk.trim_ascii_start() } else { &chunk });
        if result.len() > RESULT_BYTES_MAX {
            return Err(failed(&"its response is too long"));
        }
    }
    serde_json::from_slice(&result).map_err(|error| failed(&format!("its response is not understood: {error}")))?
}
