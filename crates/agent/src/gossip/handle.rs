//! The handle through which the rest of the agent reaches the gossip node.

use super::address;
use super::history::MemberHistory;
use super::node::Ask;
use super::ping::Pinger;
use crate::api::membership::{JoinResult, MemberList, MembershipError, QueryAnswer, TimedEvent};
use regrow_gossip::wire::Key;
use regrow_gossip::{Coordinate, Gossip, Input, KeyOp, KeyReport, QueryRequest};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc, oneshot};

/// The membership of this agent. A cheap clone.
#[derive(Clone)]
pub struct GossipHandle {
    pub(crate) asks: mpsc::Sender<Ask>,
    pub(crate) events: broadcast::Sender<Arc<TimedEvent>>,
    pub(crate) thread: Arc<Mutex<Option<JoinHandle<()>>>>,
    pub(crate) history: MemberHistory,
    /// Where its keys are, if it has some.
    pub(crate) key_file: Option<PathBuf>,
    /// The address that its sockets are bound to.
    pub(crate) source: IpAddr,
}

impl GossipHandle {
    async fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Result<T, MembershipError> {
        let ending = || MembershipError::Unavailable("gossip is ending".to_owned());
        let (sender, answer) = oneshot::channel();
        self.asks.send(ask(sender)).await.map_err(|_| ending())?;
        answer.await.map_err(|_| ending())
    }

    async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Gossip) -> T + Send + 'static,
    ) -> Result<T, MembershipError> {
        self.ask(|answer| Ask::Look(Box::new(move |gossip| drop(answer.send(look(gossip)))))).await
    }

    /// How many members are alive or suspect, this one included.
    pub async fn living(&self) -> Result<usize, MembershipError> {
        self.inspect(|gossip| gossip.stats().living).await
    }

    /// A pinger for a member, with the current keys. `None`: gossip is ending, or the system has no entropy.
    pub(crate) async fn pinger(&self, name: &str, address: SocketAddr) -> Option<Pinger> {
        let envelope = self.inspect(|gossip| gossip.envelope().clone()).await.ok()?;
        Pinger::new(envelope, self.source, name, address).ok()
    }

    /// The history of each member's state changes, with their reasons.
    pub fn history(&self) -> MemberHistory {
        self.history.clone()
    }

    /// Takes the keys of its file, if they are others than before. `Err`: a sentence, and nothing has changed.
    pub(crate) async fn rekey(&self) -> Result<(), String> {
        let Some(file) = &self.key_file else { return Ok(()) };
        let ring = super::keys::read(file).map_err(|failure| failure.to_string())?;
        self.command(Input::SetKeys(ring)).await.map_err(|error| error.to_string())
    }

    /// The key that seals its messages; `None`: gossip is not encrypted.
    pub fn primary_key(&self) -> Result<Option<Key>, String> {
        let ring =
            self.key_file.as_deref().map(super::keys::read).transpose().map_err(|failure| failure.to_string())?;
        Ok(ring.and_then(|ring| ring.keys().first().cloned()))
    }

    /// Makes one key its only one.
    pub(crate) async fn replace_keys(&self, key: &Key) -> Result<(), String> {
        let Some(file) = &self.key_file else { return Ok(()) };
        super::keys::write(file, &[key.to_base64()])
            .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        self.rekey().await
    }

    /// Ends the threads, without a leave; returns when all is on disk.
    pub async fn stop(&self) {
        let _ = self.asks.send(Ask::Stop).await;
        let thread = self.thread.lock().ok().and_then(|mut thread| thread.take());
        if let Some(thread) = thread {
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
    }
}

impl GossipHandle {
    /// Duration of a query without a timeout, by the number of members that are alive.
    pub fn query_timeout(&self, living: usize) -> Duration {
        // Serf's formula: 16 gossip intervals of 200 ms for each digit of the cluster's size.
        let digits = ((living + 1) as f64).log10().ceil().max(1.0);
        Duration::from_millis(200 * 16).mul_f64(digits)
    }

    /// All members.
    pub async fn member_list(&self) -> Result<MemberList, MembershipError> {
        self.inspect(|gossip| MemberList {
            name: gossip.name().to_owned(),
            members: gossip.members().collect(),
            stats: gossip.stats(),
            encrypted: !gossip.keys().is_empty(),
        })
        .await
    }

    /// A member's network coordinate, which estimates round-trip times; `None`: it is not known.
    pub async fn coordinate(&self, name: String) -> Result<Option<Coordinate>, MembershipError> {
        self.inspect(move |gossip| gossip.coordinate(&name)).await
    }

    /// Passes an input to gossip: a user event, tags, a reply, a force-leave.
    pub async fn command(&self, input: Input) -> Result<(), MembershipError> {
        Ok(self.ask(|answer| Ask::Do(input, answer)).await??)
    }

    /// Joins the cluster by the addresses of members, as `host[:port]`. Also works after a leave.
    pub async fn join(&self, addresses: Vec<String>, ignore_old_events: bool) -> Result<JoinResult, MembershipError> {
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for address in addresses {
            match address::resolve(&address).await {
                Ok(addresses) => found.extend(addresses),
                Err(why) => failed.push((address, why)),
            }
        }
        let mut joining = self.ask(|answer| Ask::Join(found, ignore_old_events, answer)).await?;
        joining.failed.extend(failed);
        Ok(joining)
    }

    /// Leaves the cluster; returns when that is done.
    pub async fn leave(&self) -> Result<(), MembershipError> {
        Ok(self.ask(Ask::Leave).await??)
    }

    /// Sends a query to the cluster. Its implementation chooses `request.token`.
    pub async fn query(&self, request: QueryRequest) -> Result<mpsc::Receiver<QueryAnswer>, MembershipError> {
        Ok(self.ask(|answer| Ask::Query(request, answer)).await??)
    }

    /// Changes or lists the gossip keys of the whole cluster.
    pub async fn keys(&self, op: KeyOp, relay_factor: u8) -> Result<KeyReport, MembershipError> {
        Ok(self.ask(|answer| Ask::Keys(op, relay_factor, answer)).await??)
    }

    /// Events from now on.
    pub fn events(&self) -> broadcast::Receiver<Arc<TimedEvent>> {
        self.events.subscribe()
    }

    /// The last lines of the agent's log, the oldest first.
    pub fn recent_log(&self) -> Vec<(tracing::Level, String)> {
        crate::logging::recent()
    }

    /// Lines of the agent's log from now on, with their level.
    pub fn log(&self) -> broadcast::Receiver<Arc<(tracing::Level, String)>> {
        crate::logging::follow()
    }
}
