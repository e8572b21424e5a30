//! Events: the past ones from the view, and new ones from the store.

use super::Agent;
use super::task::spawn;
use regrow_api::wire::EventsQuery;
use regrow_api::{AgentError, Lines};
use regrow_model::key::{EVENTS, Key, LEADER, Record};
use regrow_model::records::Events;
use regrow_model::{Event, EventId, Ref};
use regrow_store::{Error, EventKind, RangeRequest, WatchItem};
use std::time::Duration;
use tokio::sync::mpsc;

/// Most events of one answer, beside what follows.
const LAST_MAX: usize = 10_000;
/// Lines waiting for a slow reader.
const LINES_WAITING: usize = 256;

/// How long the store may take: people wait for it.
const READ_MAX: Duration = Duration::from_secs(5);

impl Agent {
    /// Waits until the view has all that the store has now, so that a reader finds the events of its own last command.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let wait = async {
            let current = self.store.range(RangeRequest::key(LEADER)).await?.revision;
            let mut published = self.published.revision.clone();
            published.wait_for(|seen| seen.0 >= current.0).await.map(drop).map_err(|_| Error::Closed)
        };
        let late = || Error::Unavailable { reason: format!("no answer in {} s", READ_MAX.as_secs()) };
        tokio::time::timeout(READ_MAX, wait).await.unwrap_or_else(|_| Err(late()))
    }

    /// The events that this agent knows. It does not ask the store.
    pub async fn known_events(&self) -> Result<Events, AgentError> {
        self.inspect(|it| it.view().events.clone()).await
    }
}

/// Reads one.
pub fn read(key: &str, value: &[u8]) -> Option<(EventId, Event)> {
    match Record::from_json(&Key::parse(key)?, value).ok()? {
        Record::Event(id, event) => Some((id, *event)),
        _ => None,
    }
}

/// Tells the log of an event that this node has recorded.
pub(super) fn log(event: &Event) {
    let (object, cause) = (event.object.to_string(), event.cause.as_str());
    let kind = event.kind.to_string();
    let detail = event.detail.as_deref().map(|detail| format!(": {}", detail.trim_end())).unwrap_or_default();
    tracing::info!(cause, object, kind, "{}{detail}", event.message);
}

/// The events that a query asks for, as lines.
pub(super) async fn lines(agent: &Agent, query: EventsQuery) -> Result<Lines, AgentError> {
    let unavailable = |error: Error| AgentError::Unavailable(error.to_string());
    let object: Option<Ref> = match &query.object {
        Some(text) => Some(text.parse().map_err(|error| AgentError::Refused(format!("{error}")))?),
        None => None,
    };
    let cause = query.cause.clone();
    let wanted = move |event: &Event| {
        object.as_ref().is_none_or(|object| event.object == *object)
            && cause.as_ref().is_none_or(|cause| event.cause.as_str() == cause)
    };
    // The watch begins before the read, so that nothing falls between them; what both have is sent once.
    let watch = if query.follow { Some(agent.records.watch(EVENTS).await.map_err(unavailable)?) } else { None };
    agent.catch_up().await.map_err(unavailable)?;
    let (known, last) = (agent.known_events().await?, query.last.unwrap_or(100).min(LAST_MAX));
    let newest_first = known.iter().rev().filter(|(_, event)| wanted(event)).take(last);
    let mut events: Vec<(EventId, Event)> = newest_first.map(|(id, event)| (id.clone(), event.clone())).collect();
    events.reverse();
    let (sender, lines) = mpsc::channel(LINES_WAITING);
    spawn(async move {
        let newest = events.last().map(|(id, _)| id.clone());
        for (_, event) in &events {
            if sender.send(line(event)).await.is_err() {
                return;
            }
        }
        let Some(mut watch) = watch else { return };
        loop {
            let item = tokio::select! {
                item = watch.next() => item,
                () = sender.closed() => return,
            };
            let Some(Ok(item)) = item else { return };
            let WatchItem::Events { events, .. } = item else { continue };
            for change in events.iter().filter(|change| change.kind == EventKind::Put) {
                let Some((id, event)) =
                    std::str::from_utf8(&change.kv.key).ok().and_then(|key| read(key, &change.kv.value))
                else {
                    continue;
                };
                let is_new = newest.as_ref().is_none_or(|newest| id > *newest);
                if is_new && wanted(&event) && sender.send(line(&event)).await.is_err() {
                    return;
                }
            }
        }
    });
    Ok(lines)
}

fn line(event: &Event) -> String {
    serde_json::to_string(event).expect("model types always serialise")
}
