//! A copy of the store's events, kept from the first page on: reading all of them for each page would cost too much, and
//! would show none while the store is away.

use super::STORE_WAIT_MAX;
use regrow_agent::events;
use regrow_agent::record_store::RecordStore;
use regrow_agent::task::spawn;
use regrow_model::key::EVENTS;
use regrow_model::limits::EVENTS_KEPT;
use regrow_model::{Event, EventId};
use regrow_store::{Error, WatchItem};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OnceCell, watch};

const RETRY_AFTER: Duration = Duration::from_secs(1);

type Events = Arc<Vec<(EventId, Event)>>;

pub(super) struct EventCache {
    record_store: RecordStore,
    events: OnceCell<watch::Receiver<Events>>,
}

impl EventCache {
    pub(super) fn new(record_store: RecordStore) -> EventCache {
        EventCache { record_store, events: OnceCell::new() }
    }

    /// The oldest first.
    pub(super) async fn all(&self) -> Events {
        let begin = async || {
            let ((sender, mut events), record_store) = (watch::channel(Events::default()), self.record_store.clone());
            spawn(async move {
                while !sender.is_closed() && !matches!(follow(&record_store, &sender).await, Err(Error::Closed)) {
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            });
            let _ = tokio::time::timeout(STORE_WAIT_MAX, events.changed()).await;
            events
        };
        self.events.get_or_init(begin).await.borrow().clone()
    }
}

async fn follow(record_store: &RecordStore, sender: &watch::Sender<Events>) -> Result<(), Error> {
    let mut watch = record_store.watch(EVENTS).await?;
    sender.send_replace(Arc::new(events::all(record_store).await?));
    while let Some(item) = watch.next().await.filter(|_| !sender.is_closed()) {
        let WatchItem::Events { events: changes, .. } = item? else { continue };
        let new =
            changes.iter().filter_map(|change| events::read(str::from_utf8(&change.kv.key).ok()?, &change.kv.value));
        sender.send_modify(|all| {
            let all = Arc::make_mut(all);
            for (id, event) in new {
                if let Err(at) = all.binary_search_by(|(known, _)| known.cmp(&id)) {
                    all.insert(at, (id, event));
                }
            }
            // Many at once, because it moves all others.
            if all.len() > EVENTS_KEPT + EVENTS_KEPT / 10 {
                all.drain(..all.len() - EVENTS_KEPT);
            }
        });
    }
    Ok(())
}
