//! The task of one target: observe, save the intent, send, save the result.

use crate::client::Attempt;
use crate::decide::{ClusterState, Ledger, Readings, SendError};
use crate::{LEDGERS, Notifier};
use regrow_agent::json_key::JsonKey;
use regrow_agent::{Ticker, events};
use regrow_api::AgentError;
use regrow_model::desired::Cluster;
use regrow_model::key::EVENTS;
use regrow_model::{Event, EventId, Name, Revision};
use regrow_node::clock::now;
use regrow_store::{Error, RangeRequest};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Time until a write to the store is tried again.
const INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct TargetTask {
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) name: Name,
    pub(crate) readings: watch::Receiver<Readings>,
}

/// Why a task starts again from the stored ledger.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("another leader has written the ledger")]
    Conflict,
    #[error(transparent)]
    Store(#[from] Error),
    #[error(transparent)]
    Agent(#[from] AgentError),
}

/// A ledger as the store has it.
struct Stored {
    key: JsonKey,
    ledger: Option<Ledger>,
}

impl TargetTask {
    pub(crate) async fn run(self, mut ticker: Ticker) {
        loop {
            let Err(why) = self.deliver(&mut ticker).await;
            ticker.report(&Err::<(), _>(&why));
            tracing::debug!("notifications to `{}` are interrupted: {why}", self.name);
            ticker.tick().await;
        }
    }

    async fn deliver(&self, ticker: &mut Ticker) -> Result<Infallible, Interruption> {
        let TargetTask { notifier, cluster, name, .. } = self;
        let target = &cluster.notify[name];
        let (key, ledger) = JsonKey::read(&notifier.agent.store, format!("{LEDGERS}{name}")).await?;
        let mut stored = Stored { key, ledger };
        let mut ledger = stored.ledger.clone().unwrap_or_else(|| Ledger::new(cluster.cause.born()));
        let mut revision = Revision::ZERO;
        loop {
            let events = self.unread_events(&ledger, &mut revision).await?;
            ledger = self.observe(ledger, events).await?;
            if ledger.has_incidents() {
                ledger.silence(&notifier.read_silences().await?.1, now());
            }
            let failures = ledger.failure.as_ref().map_or(0, |failure| failure.count);
            let attempt = if ledger.in_flight.is_some() { Attempt::after(failures) } else { Attempt::First };
            let delivery = ledger.prepare(name, target, &cluster.name, now());
            stored.save(&ledger).await?;
            ticker.report(&Ok::<_, Infallible>(()));
            if let Some(delivery) = delivery {
                let result = notifier.send(&cluster.root, target, &delivery, attempt).await;
                match (&result, &ledger.failure) {
                    (Err(SendError::RateLimited(_)), _) | (Ok(_), None) | (Err(_), Some(_)) => {}
                    (Err(error), None) => tracing::warn!("cannot notify `{name}`: {error}"),
                    (Ok(_), Some(_)) => tracing::info!("notifications reach `{name}` again"),
                }
                ledger.settle(result, now());
                stored.save(&ledger).await?;
            }
            ticker.tick().await;
        }
    }

    /// `revision`: that of the view at the last call.
    async fn unread_events(
        &self,
        ledger: &Ledger,
        revision: &mut Revision,
    ) -> Result<Vec<(EventId, Event)>, Interruption> {
        let (cursor, known) = (ledger.cursor.clone(), *revision);
        let look = self.notifier.agent.inspect(move |it| {
            let view = it.view();
            (view.revision, if view.revision == known { None } else { cursor.unread(view) })
        });
        let (current, unread) = look.await?;
        *revision = current;
        let Some((first, last)) = unread else { return Ok(Vec::new()) };
        let range = RangeRequest {
            range_end: format!("{EVENTS}{last}\0").into(),
            ..RangeRequest::key(format!("{EVENTS}{first}"))
        };
        let found = self.notifier.agent.store.range(range).await?.kvs;
        Ok(found.iter().filter_map(|kv| events::read(str::from_utf8(&kv.key).ok()?, &kv.value)).collect())
    }

    async fn observe(&self, mut ledger: Ledger, events: Vec<(EventId, Event)>) -> Result<Ledger, AgentError> {
        let (cluster, name, readings) = (self.cluster.clone(), self.name.clone(), self.readings.clone());
        let look = self.notifier.agent.inspect(move |it| {
            let (view, held, readings) = (it.view(), it.held(), &*readings.borrow());
            let facts = ClusterState { cluster: &cluster.name, view, held, events: &events, readings, now: now() };
            ledger.observe(&cluster.notify[&name], &facts);
            ledger
        });
        look.await
    }
}

impl Stored {
    async fn save(&mut self, ledger: &Ledger) -> Result<(), Interruption> {
        while self.ledger.as_ref() != Some(ledger) {
            match self.key.write(ledger).await {
                Ok(true) => self.ledger = Some(ledger.clone()),
                Ok(false) => return Err(Interruption::Conflict),
                // People must hear of this most of all. No other node can become the leader of a store that takes no
                // writes, so the ledger in memory is enough.
                Err(Error::NoSpace | Error::Disk { .. }) => break,
                Err(error) if error.is_retryable() => sleep(INTERVAL).await,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
