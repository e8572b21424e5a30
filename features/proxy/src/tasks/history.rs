//! Reads the traffic of the last week, and sums up that of all nodes.

use crate::Proxy;
use crate::client::history_files::HistoryFiles;
use crate::decide::history::{History, HistoryRequest};
use crate::wire::OWN_HISTORY;
use regrow_agent::{Ticker, other_agents};
use regrow_api::AgentError;
use regrow_client::connection::Client;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const CLEANUP_PERIOD: Duration = Duration::from_secs(3_600);
const ANSWER_MAX: Duration = Duration::from_secs(2);

pub(crate) async fn clean_up(proxy: Arc<Proxy>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&proxy.with_history(|files| files.remove_unused()).await);
    }
}

impl Proxy {
    /// The traffic that the proxies of the cluster have recorded. That of a failed or removed node is not in it.
    pub async fn history(&self, request: &HistoryRequest) -> Result<History, AgentError> {
        let ask = async |_, client: Option<Client>| match client {
            Some(client) => client.post(OWN_HISTORY, request).await.map_err(other_agents::refused),
            None => self.own_history(request.clone()).await,
        };
        let mut sum = History::empty(request.window);
        sum.missing = self.ask_proxies(ANSWER_MAX, ask, |history| sum.add(history)).await?;
        Ok(sum)
    }

    pub(crate) async fn own_history(&self, request: HistoryRequest) -> Result<History, AgentError> {
        self.with_history(move |files| files.read(&request)).await
    }

    pub(super) async fn with_history<T: Send + 'static>(
        &self,
        work: impl FnOnce(HistoryFiles) -> io::Result<T> + Send + 'static,
    ) -> Result<T, AgentError> {
        let files = HistoryFiles::of(&self.agent.data);
        let result = tokio::task::spawn_blocking(|| work(files)).await.map_err(io::Error::other).flatten();
        result.map_err(|error| AgentError::Unavailable(format!("cannot use the history of traffic: {error}")))
    }
}
