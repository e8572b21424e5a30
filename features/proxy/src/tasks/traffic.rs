//! Reads HAProxy's counters, and sums up those of all nodes.

use crate::client::haproxy::SocketError;
use crate::client::history_files::HistoryFiles;
use crate::wire::OWN_TRAFFIC;
use crate::{Proxy, Traffic};
use regrow_agent::{Ticker, other_agents};
use regrow_api::AgentError;
use regrow_client::connection::Client;
use regrow_model::{Name, View};
use regrow_node::clock::now;
use regrow_scheduler::proxies::proxy_nodes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A reading serves all who ask within this time.
const FRESH: Duration = Duration::from_millis(500);
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Why this node's traffic cannot be recorded.
#[derive(Debug, thiserror::Error)]
pub(super) enum TrafficError {
    #[error(transparent)]
    Socket(#[from] SocketError),
    /// The reading is counted, but is missing from the files of the history.
    #[error(transparent)]
    History(AgentError),
}

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&proxy.read_traffic().await);
    }
}

impl Proxy {
    /// The traffic of the whole cluster.
    pub async fn traffic(&self) -> Result<Traffic, AgentError> {
        let ask = async |_, client: Option<Client>| match client {
            Some(client) => client.get(OWN_TRAFFIC).await.map_err(other_agents::refused),
            None => Ok(self.own_traffic().await),
        };
        let mut sum = Traffic { at: now(), ..Traffic::default() };
        sum.missing = self.ask_proxies(ANSWER_MAX, ask, |traffic| sum.add(traffic)).await?;
        Ok(sum)
    }

    /// Calls [`regrow_agent::Agent::ask_nodes`] for the nodes with a proxy. Returns those that did not respond, and why.
    pub(super) async fn ask_proxies<T, F: Future<Output = Result<T, AgentError>>>(
        &self,
        limit: Duration,
        ask: impl Fn(Name, Option<Client>) -> F,
        take: impl FnMut(T),
    ) -> Result<BTreeMap<Name, String>, AgentError> {
        let urls = |view: &View| proxy_nodes(view).map(|node| (node.clone(), other_agents::url(view, node))).collect();
        let urls = self.agent.inspect(move |reconciler| urls(reconciler.view())).await?;
        Ok(self.agent.ask_nodes(urls, limit, ask, take).await)
    }

    /// The traffic of this node; as last read if HAProxy does not answer.
    pub(crate) async fn own_traffic(&self) -> Traffic {
        if now().since(self.traffic.lock().await.traffic.at) > FRESH {
            let _ = tokio::time::timeout(ANSWER_MAX, self.read_traffic()).await;
        }
        self.traffic.lock().await.traffic.clone()
    }

    pub(super) async fn read_traffic(&self) -> Result<(), TrafficError> {
        let Some(sockets) = self.sockets.borrow().clone() else { return Ok(()) };
        let mut recorder = self.traffic.lock().await;
        let (worker, stats) = (sockets.worker().await?.pid, sockets.stats(None).await?);
        let timed = sockets.timed_responses().await?;
        // Otherwise a reload came in between.
        if sockets.worker().await?.pid == worker {
            let added = recorder.record(worker, &stats, timed, now());
            // The lock also keeps two writers out of one slot.
            let write = move |files: HistoryFiles| {
                added.into_iter().try_for_each(|(route, counts)| files.add(&route, &counts, now()))
            };
            self.with_history(write).await.map_err(TrafficError::History)?;
        }
        Ok(())
    }
}
