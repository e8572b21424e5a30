//! Finds the workers that have failed. Silence alone could be this node's fault, so each suspect is probed first.

use super::Workers;
use crate::Ticker;
use futures_util::{StreamExt, stream};
use regrow_api::AgentError;
use regrow_client::keys::{CRL, Folder};
use regrow_control::workers;
use regrow_model::{Name, Revision};
use regrow_node::clock::now;
use regrow_sys::lock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time between two rounds, without and with workers.
pub(super) const IDLE_PERIOD: Duration = Duration::from_secs(2);
const PERIOD: Duration = Duration::from_millis(500);
/// Time for the answer to a probe.
const PROBE_MAX: Duration = Duration::from_secs(1);
const PROBES_AT_ONCE: usize = 64;

pub(super) async fn run(workers: Arc<Workers>, mut ticker: Ticker) {
    while let Ok(suspects) = workers.suspects().await {
        if workers.agent.check_store().is_ok() {
            stream::iter(suspects).for_each_concurrent(PROBES_AT_ONCE, |suspect| workers.judge(suspect)).await;
        }
        if lock(&workers.deadlines).is_empty() {
            ticker.tick().await;
            continue;
        }
        if let Ok(list) = Folder::of(&workers.agent.data).read_if_there(CRL) {
            workers.revocations.send_if_modified(|known| std::mem::replace(known, list) != *known);
        }
        ticker.tick_within(PERIOD).await;
    }
}

struct Suspect {
    worker: Name,
    /// Zero: its lease has ended.
    session: Revision,
    listener: Option<SocketAddr>,
}

impl Workers {
    /// Also forgets the sessions that have ended.
    async fn suspects(self: &Arc<Self>) -> Result<Vec<Suspect>, AgentError> {
        let workers = self.clone();
        let suspects = self.agent.inspect(move |it| {
            let view = it.view();
            let silent = lock(&workers.deadlines).silent(view, Instant::now());
            let listener = |worker: &Name| view.members.get(worker)?.address.parse().ok();
            let suspects = workers::suspects(view, it.node(), it.leads(), &silent, now()).into_iter();
            suspects.map(|(worker, session)| Suspect { listener: listener(&worker), worker, session }).collect()
        });
        suspects.await
    }

    async fn judge(&self, Suspect { worker, session, listener }: Suspect) {
        let listener = listener.filter(|it| it.port() != 0);
        // Without a probe, only the end of its lease tells a dead worker from one that looks for another control node.
        if listener.is_none() && session != Revision::ZERO {
            return;
        }
        let Err(probe) = self.probe(&worker, listener).await else { return };
        if lock(&self.deadlines).is_heard(&worker, Instant::now()) {
            return;
        }
        let why = match session {
            Revision::ZERO => format!("it is connected to no control node, and {probe}"),
            _ => format!("its heartbeats to {} have stopped, and {probe}", self.agent.node),
        };
        let verdict = self.agent.inspect(move |it| workers::fail(it.view(), it.node(), &worker, session, &why, now()));
        if let Ok(Some(transaction)) = verdict.await {
            // After a failure, the next round judges again.
            let _ = self.agent.records.commit(transaction).await;
        }
    }

    async fn probe(&self, worker: &Name, listener: Option<SocketAddr>) -> Result<(), String> {
        let listener = listener.ok_or("it has no HTTP API to probe")?;
        let url = format!("{}://{listener}", if self.guard.asks_for_credentials() { "https" } else { "http" });
        let client = self.agent.others.client(&url).map_err(|error| error.to_string())?;
        match timeout(PROBE_MAX, client.bytes(&format!("/api/health?node={worker}"), |_| Ok(()))).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(format!("its agent does not answer at {listener}")),
        }
    }
}
