//! The agents of other nodes, over their HTTP APIs.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_client::credentials::Access;
use regrow_client::exit::{Code, Failure};
use regrow_model::{Name, View};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Reaches the agents of other nodes: with this node's certificate if there are keys, else without credentials.
#[derive(Clone)]
pub struct OtherAgents {
    /// The folder with the keys. They are read again for each connection, because they may have been rotated.
    data: Arc<Path>,
}

impl OtherAgents {
    pub(super) fn new(data: PathBuf) -> OtherAgents {
        OtherAgents { data: data.into() }
    }

    /// A client for the agent at this URL.
    pub fn client(&self, url: &str) -> Result<Client, AgentError> {
        // The URL is from the store, and must not make this node log in somewhere.
        if url.starts_with("ssh:") {
            return Err(AgentError::Refused("agents do not reach each other by ssh".to_owned()));
        }
        Client::find(Some(url), &self.data, &Access::default()).map(Client::of_agent).map_err(refused)
    }
}

impl crate::Agent {
    /// Calls `ask` for each node at once, with a client unless it is this node, and gives each response to `take`. Returns the
    /// nodes that did not answer within `limit`, and why.
    pub async fn ask_nodes<T, F: Future<Output = Result<T, AgentError>>>(
        &self,
        urls: BTreeMap<Name, Result<String, String>>,
        limit: Duration,
        ask: impl Fn(Name, Option<Client>) -> F,
        mut take: impl FnMut(T),
    ) -> BTreeMap<Name, String> {
        let (ask, mut requests, mut missing) = (&ask, FuturesUnordered::new(), BTreeMap::new());
        for (node, url) in urls {
            requests.push(async move {
                let request = async {
                    let client = || self.others.client(&url.map_err(AgentError::Unavailable)?);
                    let client = (node != self.node).then(client).transpose()?;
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
        missing
    }
}

/// The URL of a node's agent. The error says why it has none, and what to do.
pub fn url(view: &View, node: &Name) -> Result<String, String> {
    if view.is_unreachable(node) {
        return Err("the node has failed: try again when it is back".to_owned());
    }
    match view.nodes.get(node) {
        None => Err("no agent runs there: start it".to_owned()),
        Some(record) if record.away => Err("its agent was stopped: start it".to_owned()),
        Some(record) => record.http.clone().ok_or_else(|| {
            "its HTTP API accepts only connections from its own machine: run this command there, or start its agent with \
             --http IP:8500"
                .to_owned()
        }),
    }
}

/// Refuses a forwarded request that was meant for another node.
pub fn check_addressee(node: Option<&Name>, own: &Name) -> Result<(), AgentError> {
    match node {
        Some(node) if node != own => Err(AgentError::Refused(format!(
            "this is the agent of node {own}, not of {node}: give each agent its own --address"
        ))),
        _ => Ok(()),
    }
}

/// The error for another agent's refusal or failure to answer. Leaves out hints for the command line.
pub fn refused(failure: Failure) -> AgentError {
    let text = failure.summary().to_owned();
    match failure.code {
        Code::Usage => AgentError::Usage(text),
        Code::Refused => AgentError::Refused(text),
        Code::NotFound => AgentError::NotFound(text),
        Code::Unreachable | Code::TimedOut => {
            AgentError::Unavailable(format!("{text}; check that it runs, and that this node reaches its address"))
        }
        Code::Failed | Code::StaysDown => AgentError::Unavailable(text),
    }
}
