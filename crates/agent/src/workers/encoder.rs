//! Turns the outbox of a session into the lines of its response.

use super::resealed::reseal;
use super::send_queue::QueuedMessage;
use crate::Agent;
use crate::uplink::wire::{CallError, KeyChange, ToWorker, line};
use bytes::Bytes;
use regrow_encryption::Key;
use regrow_plan::StoreChange;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A worker for which a secret could not be opened is sent to another control node after this time.
const WITHOUT_SECRET_MAX: Duration = Duration::from_secs(15);

/// Encodes the messages for one worker, with their secrets sealed for its key.
pub(super) struct Encoder {
    agent: Agent,
    outbox: mpsc::Receiver<QueuedMessage>,
    key: Key,
    unopened: Option<(Instant, String)>,
}

impl Encoder {
    pub(super) fn new(agent: Agent, outbox: mpsc::Receiver<QueuedMessage>, key: Key) -> Encoder {
        Encoder { agent, outbox, key, unopened: None }
    }

    pub(super) async fn next_line(&mut self) -> Option<Bytes> {
        self.next().await.as_ref().map(line)
    }

    async fn next(&mut self) -> Option<ToWorker> {
        if let Some((_, why)) = self.unopened.take_if(|(since, _)| since.elapsed() > WITHOUT_SECRET_MAX) {
            self.outbox.close();
            return Some(ToWorker::Closed(CallError::Unavailable(why)));
        }
        Some(match self.outbox.recv().await? {
            QueuedMessage::Snapshot(records, revision) => ToWorker::Snapshot(self.encode(records).await, revision),
            QueuedMessage::Changes(changes, revision) => ToWorker::Changes(self.encode(changes).await, revision),
            QueuedMessage::Message(message) => message,
        })
    }

    async fn encode(&mut self, mut changes: Vec<StoreChange>) -> Vec<KeyChange> {
        if let Some(why) = reseal(&self.agent, &self.key, &mut changes).await {
            self.unopened.get_or_insert((Instant::now(), why));
        }
        changes.into_iter().map(KeyChange::of_feed).collect()
    }
}
